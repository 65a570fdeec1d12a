/** Builds today's benchmark app against a released version, from this repository's history. */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'

export const commits: Readonly<Record<string, string>> = {
  '0.12.0': 'dafde21e',
  '0.13.0': '1218b0b8',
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
  const script = `import { compile } from '${pathToFileURL('scripts/compile.mjs').href}'
    await compile(${JSON.stringify(folder)}, ['bench'])`
  execFileSync(process.execPath, ['--input-type=module', '--eval', script], { stdio: 'inherit' })
  return join(folder, '.build/bench', bench, 'app-child.js')
}
