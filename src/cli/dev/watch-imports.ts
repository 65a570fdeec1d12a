/**
 * Notices when the configuration, or a file that it imports, changes. The imports are read from the text and not from
 * a loader, so that they are also known for code that does not load, and for an `import()` that has not run yet.
 */
import { existsSync, readFileSync, realpathSync, statSync, watch, type FSWatcher } from 'node:fs'
import { dirname, isAbsolute, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { createJiti, type Jiti } from 'jiti'
import { orElse } from '../../testing/postgres/or-else.ts'

const importOfTypes = /^import type\b[^'";]*['"][^'"]*['"]/gm
/** An import, or the base of a tsconfig.json. It also matches in comments, which at worst watches one file too many. */
const importedName =
  /(?:\b(?:from|import|require)\s*(?:\(\s*)?|"extends":[\s[]*)['"`](?=([^'"`\n]+)['"`])/g
/** A call whose argument is not one plain string. */
const computedImport = /(?<![\w.$])(?:import|require)\((?!\)|\s*['"`][^'"`{]*['"`]\s*[,)])/
const ownName = /^hookledger(?:\/|$)/
/** For file systems that report no changes, and for imports that do not exist yet. */
const pollMs = 1000

export class ImportWatch {
  /** Resolves with the first file that changes. */
  readonly changed: Promise<string>
  /** The files that import a computed name, whose target is not watched. */
  readonly computing: string[] = []
  readonly #jiti: Jiti
  readonly #stamps = new Map<string, string>()
  readonly #folders = new Map<string, FSWatcher | undefined>()
  readonly #missing: { readonly name: string; readonly importer: string }[] = []
  readonly #poll: NodeJS.Timeout
  #report: (file: string) => void = () => {}

  constructor(configFile: string) {
    this.changed = new Promise((resolve) => (this.#report = resolve))
    // A broken tsconfig.json throws. The session reports that, and the file is watched for its fix.
    this.#jiti = orElse(createJiti(configFile, { jsx: true }), () =>
      createJiti(configFile, { tsconfigPaths: true, jsx: true }),
    )
    this.#add(tsconfigAbove(configFile) ?? join(dirname(configFile), 'tsconfig.json'))
    this.#add(orElse(configFile, () => realpathSync(configFile)))
    this.#poll = setInterval(() => this.check(), pollMs)
  }

  /** Whether anything has changed since the watch began. */
  check(): boolean {
    const file = this.#editedFile() ?? this.#createdFile()
    if (file !== undefined) this.#report(file)
    return file !== undefined
  }

  close(): void {
    clearInterval(this.#poll)
    for (const watcher of this.#folders.values()) watcher?.close()
  }

  #add(file: string): void {
    if (this.#stamps.has(file)) return
    this.#watchFolder(dirname(file))
    this.#stamps.set(file, stampOf(file))
    const text = orElse('', () => readFileSync(file, 'utf8')).replace(importOfTypes, '')
    if (computedImport.test(text)) this.computing.push(file)
    for (const [, name = ''] of text.matchAll(importedName)) {
      if (ownName.test(name)) continue
      const found = this.#resolve(name, file)
      if (found.length === 0) this.#missing.push({ name, importer: file })
      for (const path of found)
        if (isAbsolute(path) && !path.includes('/node_modules/')) this.#add(path)
    }
  }

  /** Editors replace a file when they save it, which would end a watch of the file itself. */
  #watchFolder(folder: string): void {
    if (this.#folders.has(folder)) return
    const onEvent = (): void => {
      const file = this.#editedFile()
      if (file !== undefined) this.#report(file)
    }
    const watcher = orElse(undefined, () => watch(folder, onEvent).on('error', () => {}))
    this.#folders.set(folder, watcher)
  }

  /**
   * Real paths, so that a workspace's package is watched, or the name of one of Node's modules. A package can have one
   * file for `import` and another for `require`.
   */
  #resolve(name: string, importer: string): string[] {
    const parentURL = pathToFileURL(importer).href
    return ['import', 'require'].flatMap((way) =>
      orElse([], () => {
        const url = this.#jiti.esmResolve(name, { parentURL, conditions: ['node', way] })
        return [url.startsWith('file:') ? realpathSync(fileURLToPath(url)) : url]
      }),
    )
  }

  #editedFile(): string | undefined {
    return [...this.#stamps].find(([file, stamp]) => stampOf(file) !== stamp)?.[0]
  }

  #createdFile(): string | undefined {
    return this.#missing.flatMap(({ name, importer }) => this.#resolve(name, importer))[0]
  }
}

/** The nearest one, which has the path aliases. */
function tsconfigAbove(path: string): string | undefined {
  const folder = dirname(path)
  if (folder === path) return undefined
  const file = join(folder, 'tsconfig.json')
  return existsSync(file) ? file : tsconfigAbove(folder)
}

/** A text that differs once the file is edited, replaced, created or deleted. */
export function stampOf(file: string): string {
  const stats = orElse(undefined, () => statSync(file))
  return `${stats?.ino} ${stats?.size} ${stats?.mtimeMs}`
}
