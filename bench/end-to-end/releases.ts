/** Builds today's benchmark app against a released version, from this repository's history. */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'

export const commits: Readonly<Record<string, string>> = {
  '0.4.0': 'a4dffc5',
  '0.5.0': '7705db48',
  '0.6.0': 'd5324275',
  '0.7.0': 'b0f1412f',
  '0.8.0': '9b66de5b',
}

/** Files that the app imports, and that releases before 0.7.0 have one folder higher. */
const moved = ['src/postgres/connection/pool.ts', 'src/postgres/schema/migrate.ts']

/** Returns the app's entry file. The build is kept between runs. */
export function releasedApp(version: string): string {
  const commit = commits[version]
  if (commit === undefined)
    throw new Error(`unknown release "${version}": use ${Object.keys(commits).join(', ')} or none`)
  const folder = resolve('.build/bench-releases', commit)
  if (!fs.existsSync(join(folder, 'bench'))) {
    fs.mkdirSync(join(folder, 'console'), { recursive: true })
    const paths = ['src', 'package.json', 'tsconfig.json']
    const input = execFileSync('git', ['archive', commit, ...paths], { maxBuffer: 1 << 28 })
    execFileSync('tar', ['-x', '-C', folder], { input })
    for (const path of moved.filter((each) => !fs.existsSync(join(folder, each)))) {
      fs.mkdirSync(join(folder, dirname(path)))
      fs.writeFileSync(join(folder, path), `export * from '../${basename(path)}'`)
    }
    fs.symlinkSync(resolve('bench'), join(folder, 'bench'))
  }
  const script = `import { compile } from '${pathToFileURL('scripts/compile.mjs').href}'
    await compile(${JSON.stringify(folder)}, ['bench'])`
  execFileSync(process.execPath, ['--input-type=module', '--eval', script], { stdio: 'inherit' })
  return join(folder, '.build/bench/end-to-end/app-child.js')
}
