/** Builds today's benchmark app against a released version, from this repository's history. */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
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
  '0.12.0': 'dafde21e',
}

/** Files of `src/` that the apps import, each with its paths in the releases that lack it. */
const formerPaths: Readonly<Record<string, readonly string[]>> = {
  'base/postgres/connection/pool.ts': ['postgres/connection/pool.ts', 'postgres/pool.ts'],
  'base/postgres/schema/migrate.ts': ['postgres/schema/migrate.ts', 'postgres/migrate.ts'],
  'providers/shared/seller/translate.ts': ['providers/seller/translate.ts'],
  'testing/kit/simulate-seller.ts': ['dev/testing/simulate-seller.ts'],
  'testing/postgres/start.ts': ['dev/postgres/start.ts'],
  'testing/simulators/sign.ts': ['simulators/sign.ts', 'dev/testing/sign.ts'],
  ...Object.fromEntries(
    ['stripe-events.ts', 'stripe-billing-objects.ts', 'stripe-subscription-objects.ts'].map(
      (file) => [
        `testing/simulators/stripe/builders/${file}`,
        [`simulators/stripe/builders/${file}`, `dev/testing/stripe/${file}`],
      ],
    ),
  ),
  'web/webhooks/express.ts': ['http/express.ts'],
}

/** Gives the release a file at each of today's paths, which exports what its own file does. */
function addMovedFiles(source: string): void {
  for (const [path, formers] of Object.entries(formerPaths)) {
    const former = formers.find((each) => fs.existsSync(join(source, each)))
    if (former === undefined || fs.existsSync(join(source, path))) continue
    fs.mkdirSync(join(source, dirname(path)), { recursive: true })
    fs.writeFileSync(join(source, path), `export * from '${relative(dirname(path), former)}'`)
  }
}

/** Returns the app's entry file. The build is kept between runs. */
export function releasedApp(version: string, bench = 'end-to-end'): string {
  const commit = commits[version]
  if (commit === undefined)
    throw new Error(`unknown release "${version}": use ${Object.keys(commits).join(', ')} or none`)
  const folder = resolve('.build/bench-releases', commit)
  if (!fs.existsSync(join(folder, 'bench'))) {
    fs.mkdirSync(join(folder, 'console'), { recursive: true })
    const paths = ['src', 'migrations', 'package.json', 'tsconfig.json']
    const input = execFileSync('git', ['archive', commit, ...paths], { maxBuffer: 1 << 28 })
    execFileSync('tar', ['-x', '-C', folder], { input })
    fs.symlinkSync(resolve('bench'), join(folder, 'bench'))
  }
  addMovedFiles(join(folder, 'src'))
  const script = `import { compile } from '${pathToFileURL('scripts/compile.mjs').href}'
    await compile(${JSON.stringify(folder)}, ['bench'])`
  execFileSync(process.execPath, ['--input-type=module', '--eval', script], { stdio: 'inherit' })
  return join(folder, '.build/bench', bench, 'app-child.js')
}
