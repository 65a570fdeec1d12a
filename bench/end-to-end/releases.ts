/** Builds today's benchmark app against a released version, from this repository's history. */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'

export const commits: Readonly<Record<string, string>> = {
  '0.4.0': 'a4dffc5',
  '0.5.0': '7705db48',
  '0.6.0': 'd5324275',
  '0.7.0': 'b0f1412f',
  '0.8.0': '9b66de5b',
  '0.9.0': 'eb8f5e95',
  '0.10.0': '61118ba1',
  '0.11.0': '1b321e78',
}

/** Files that the app imports, each with the relative path of its exports in a release that lacks it. */
const moved: Readonly<Record<string, string>> = {
  'src/postgres/connection/pool.ts': '../pool.ts',
  'src/postgres/schema/migrate.ts': '../migrate.ts',
  'src/simulators/sign.ts': '../dev/testing/sign.ts',
  'src/simulators/stripe/builders/stripe-events.ts': '../../../dev/testing/stripe/stripe-events.ts',
}

/** Returns the app's entry file. The build is kept between runs. */
export function releasedApp(version: string, bench = 'end-to-end'): string {
  const commit = commits[version]
  if (commit === undefined)
    throw new Error(`unknown release "${version}": use ${Object.keys(commits).join(', ')} or none`)
  const folder = resolve('.build/bench-releases', commit)
  if (!fs.existsSync(join(folder, 'bench'))) {
    fs.mkdirSync(join(folder, 'console'), { recursive: true })
    const paths = ['src', 'package.json', 'tsconfig.json']
    const input = execFileSync('git', ['archive', commit, ...paths], { maxBuffer: 1 << 28 })
    execFileSync('tar', ['-x', '-C', folder], { input })
    fs.symlinkSync(resolve('bench'), join(folder, 'bench'))
  }
  for (const [path, former] of Object.entries(moved)) {
    if (fs.existsSync(join(folder, path))) continue
    fs.mkdirSync(join(folder, dirname(path)), { recursive: true })
    fs.writeFileSync(join(folder, path), `export * from '${former}'`)
  }
  const script = `import { compile } from '${pathToFileURL('scripts/compile.mjs').href}'
    await compile(${JSON.stringify(folder)}, ['bench'])`
  execFileSync(process.execPath, ['--input-type=module', '--eval', script], { stdio: 'inherit' })
  return join(folder, '.build/bench', bench, 'app-child.js')
}
