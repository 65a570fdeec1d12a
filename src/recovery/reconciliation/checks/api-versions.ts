/** Reports the API versions that a provider has removed. The run's own requests have found them out. */
import { finding } from '../../../engine/workflow/finding-kinds.ts'
import { discrepancy } from '../findings/discrepancy.ts'
import { resolveOthers, type CheckDeps, type CheckResult } from './check.ts'

export async function checkApiVersions(deps: CheckDeps): Promise<CheckResult> {
  const known = deps.sources.flatMap(({ name, source }) => {
    const version = source.calls?.version?.()
    return version ? [{ source: name, ...version }] : []
  })
  if (known.length === 0) return {}
  const found = known
    .filter(({ requested, served }) => requested !== served)
    .map(({ source, requested: removed, served: version }) => {
      const figures = { source, removed, version }
      return discrepancy(finding('api_version_differs', `removed:${source}:${removed}`, figures))
    })
  return resolveOthers(deps, found, {
    kinds: ['api_version_differs'],
    because: 'the source requests an API version that exists',
    isOwn: ({ evidence }) =>
      'removed' in evidence && known.some(({ source }) => source === evidence['source']),
  })
}
