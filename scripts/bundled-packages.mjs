/**
 * The packages that the build copies into dist/. The first two would add 23 packages to every install,
 * and zod 6 MB, of which a twentieth is used. Hono is an ES module only, which Jest
 * cannot load by default. The outbox's `http-client.ts` adds a part of undici.
 * Their licenses require that their notices go with the copy.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

const bundled = ['csv-parse', 'qs', 'zod', 'hono', '@hono', 'postgres-array', 'postgres-date']

/** Whether an import names a bundled package, or is made by one. */
export const isBundled = (id, importer) =>
  bundled.includes(id.split('/')[0]) || importer?.includes('/node_modules/') === true

/** The license of every package that has a module in these chunks. Throws if one has no license file. */
export function licenseNotices(chunks) {
  const folders = chunks
    .flatMap((chunk) => chunk.moduleIds ?? [])
    .flatMap((id) => /^.*\/node_modules\/(?:@[^/]+\/)?[^/]+/.exec(id) ?? [])
  const notices = [...new Set(folders)].map((folder) => {
    const { name, version, license } = JSON.parse(
      readFileSync(join(folder, 'package.json'), 'utf8'),
    )
    const file = readdirSync(folder).find((each) => /^licen[cs]e/i.test(each))
    if (file === undefined) throw new Error(`${name} has no license file: do not bundle it`)
    const text = readFileSync(join(folder, file), 'utf8').trim()
    const notice = `## ${name} - ${version} (${license})\n\n${text}\n`
    if (name !== 'undici') return notice
    // undici contains llhttp as WebAssembly, but omits its notice. Both have the MIT license.
    const llhttp = text.replace(/^Copyright .*/m, 'Copyright Fedor Indutny, 2018.')
    return `${notice}\n## llhttp (MIT), a part of undici\n\n${llhttp}\n`
  })
  return notices.sort().join('\n')
}

/** A CycloneDX list of the packages in these notices, because scanners cannot find them in a lock file. */
export function billOfMaterials(notices) {
  const headings = new Set(notices.match(/^## \S+ - \S+ \(.+\)$/gm))
  const components = [...headings].sort().map((heading) => {
    const [, name, version, expression] = /^## (\S+) - (\S+) \((.+)\)$/.exec(heading)
    const purl = `pkg:npm/${name.replace('@', '%40')}@${version}`
    return { type: 'library', name, version, purl, licenses: [{ expression }] }
  })
  const bill = { bomFormat: 'CycloneDX', specVersion: '1.5', version: 1, components }
  return `${JSON.stringify(bill, null, 2)}\n`
}
