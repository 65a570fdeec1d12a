// @module-tag infrastructure
/** The packed package under the dependency versions, bundlers and runtimes that applications have. */
import { readFileSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { build } from 'esbuild'
import { routeKb, compressedBudgetKb } from '../../../bench/quiet-day/bundle.ts'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { checkTryASale } from '../../../scripts/check-try-a-sale.mjs'
import { page } from '../../docs/pages.ts'
import { program } from '../infrastructure/support/packages.ts'
import {
  createProject,
  installPacked,
  packedTarball,
  pinned,
  root,
  userEnvironment,
  type Project,
} from '../../support/packed.ts'
import { tools } from '../../support/tools.ts'
import { frameworkRoutes } from '../../../src/cli/commands/init/init-routes.ts'
import { expectAppToWork, openDatabase, secret } from './installed-app.ts'

/** The environment with this release of npm. Node brings npm 11. */
function withNpm(major: 11 | 12) {
  const npm12 = () => dirname(program([`${tools}/npm-12/node_modules/.bin/npm`], 'npm 12'))
  return {
    PATH: major === 12 ? `${npm12()}:${process.env.PATH}` : process.env.PATH,
    npm_config_prefer_offline: 'true',
    npm_config_audit: 'false',
  }
}
const tool = (name: string) => join(root, 'node_modules/.bin', name)

function temporary(project: Project): Project {
  onTestFinished(() => project.remove())
  return project
}

describe('with the newest pg and stripe', () => {
  let project: Project
  beforeAll(async () => {
    const nest = ['common', 'core', 'platform-express'].map((name) => `@nestjs/${name}@11.1.6`)
    const packages = [
      ...['pg', 'stripe', 'hono', '@types/node', '@types/express'].map(pinned),
      'typescript@5.9.3',
      ...nest,
    ]
    project = await installPacked(packages, 'test/across/stacks/fixtures/app')
  }, 300_000)
  afterAll(() => project?.remove())

  it('runs on Node 26', () => expectAppToWork(project, ['node', 'app.mjs']))

  it.each(['cjs', 'esm'])('runs as one %s bundle without node_modules', async (format) => {
    const empty = temporary(createProject())
    const outfile = join(empty.dir, format === 'esm' ? 'app.mjs' : 'app.cjs')
    // Any ESM bundle that contains pg needs this banner.
    const js = `import { createRequire as r } from 'node:module'; const require = r(import.meta.url);`
    const { warnings } = await build({
      entryPoints: [join(project.dir, 'app.mjs')],
      bundle: true,
      platform: 'node',
      format,
      outfile,
      ...(format === 'esm' && { banner: { js } }),
    })
    expect(warnings).toEqual([])
    await expectAppToWork(empty, ['node', outfile])
  })

  it('keeps a webhook route within its size budget', async () => {
    expect((await routeKb(project.dir, 'full')).compressed).toBeLessThan(compressedBudgetKb)
  })

  it('gives require() and import the same module', async () => {
    const script = `import('hookledger').then((m) => console.log(m.stripe === require('hookledger').stripe))`
    expect(await project.run(['node', '-e', script])).toBe('true\n')
  })

  it('compiles and passes Jest in a CommonJS NestJS project', async () => {
    const database = await openDatabase()
    project.copy('test/across/stacks/fixtures/nest', 'nest')
    await project.run(['node_modules/.bin/tsc', '-p', 'nest'])
    await project.run([tool('jest'), '--config', 'nest/package.json'], {
      DATABASE_URL: database.url,
    })
    const { rows } = await database.pool().query('select email from shop.customers')
    expect(rows).toEqual([{ email: 'nest' }])
  })

  it.each(['ts', 'js'])('loads a .%s configuration that is written for a bundler', async (type) => {
    const folder = `bundled-${type}`
    const files = {
      'tsconfig.json': { compilerOptions: { paths: { '@/*': ['./lib/*'] } } },
      'package.json': { type: 'module' },
      'node_modules/server-only/index.js': `throw new Error('This module cannot be imported from a Client Component module.')`,
      'node_modules/react/jsx-runtime.js': 'exports.jsx = (tag) => tag',
      'lib/mail.tsx': 'export const mail = <p />',
      [`lib/app.${type}`]: `import 'server-only'\nexport { mail } from '@/mail'`,
      [`hookledger.config.${type}`]: `import { createHookledger, stripe } from 'hookledger'
        import { mail } from '@/app'
        console.log('mail', mail)
        export default createHookledger({ sources: { stripe: stripe({ signingSecrets: ['${secret}'] }) } })`,
    }
    for (const [path, content] of Object.entries(files)) project.write(`${folder}/${path}`, content)
    const status = [
      'node_modules/.bin/hookledger',
      'status',
      '--config',
      `${folder}/hookledger.config.${type}`,
    ]
    const env = { DATABASE_URL: (await openDatabase()).url }
    expect(await project.run(['node', ...status], env)).toContain('mail p')
    rmSync(join(project.dir, folder), { recursive: true })
  })

  it.each(['commonjs', undefined])('prints no warning in a package of type %s', async (type) => {
    onTestFinished(() => rmSync(join(project.dir, 'typed'), { recursive: true }))
    const config = `import { createHookledger, stripe } from 'hookledger'
      process.emitWarning('the app needs "type": "module"')
      export default createHookledger({ sources: { stripe: stripe({ signingSecrets: ['${secret}'] }) } })`
    project.write('typed/package.json', { type })
    const env = { DATABASE_URL: (await openDatabase()).url, NODE_REDIRECT_WARNINGS: 'typed/log' }
    for (const file of ['typed/config.ts', 'typed/config.js']) {
      project.write(file, config)
      await project.run(['node', 'node_modules/.bin/hookledger', 'status', '--config', file], env)
    }
    const log = readFileSync(join(project.dir, 'typed/log'), 'utf8')
    expect(log.match(/Warning: .*/g)).toEqual(
      Array(2).fill('Warning: the app needs "type": "module"'),
    )
  })

  it('runs the output of init with .env, and compiles it and the examples on TypeScript 5 and 6', async () => {
    const cli = 'node_modules/.bin/hookledger'
    await project.run([cli, 'init'])
    project.write('.env', `DATABASE_URL=${(await openDatabase()).url}`)
    for (const command of ['status', 'audit'])
      expect(await project.run(['node', cli, command])).toContain(
        'stripe has never been reconciled',
      )
    // It also exits with 3, because there is no signing secret yet.
    await expect(project.run([cli, 'doctor'])).rejects.toThrow('stripe has never been reconciled')

    for (const name of ['express', 'fastify', 'hono']) {
      project.write(`${name}/package.json`, { type: 'module', dependencies: { [name]: '*' } })
      project.write(`${name}.ts`, frameworkRoutes(join(project.dir, name)).files[0].content)
    }
    expect(project.read('webhooks.ts')).toContain('WebhooksController')
    for (const name of ['shop', 'saas']) project.copy(`examples/${name}`, name)
    const compilerOptions = {
      strict: true,
      experimentalDecorators: true,
      module: 'nodenext',
      types: ['node'],
      noEmit: true,
      skipLibCheck: true,
      // The examples run without a build step, so they import .ts files. The output of init must not.
      allowImportingTsExtensions: true,
    }
    expect(project.read('hookledger.config.ts')).not.toMatch(/from '.*\.ts'/)
    project.write('tsconfig.json', { compilerOptions, exclude: ['nest', 'node_modules'] })
    for (const tsc of ['node_modules/.bin/tsc', join(root, 'node_modules/typescript/bin/tsc')])
      expect(await project.run([tsc])).toBe('')
  })
})

it('refuses a pg or stripe that is too old', async () => {
  // An app that is tied to an old SDK can still install the package.
  const project = temporary(
    await installPacked(['pg@8.11.0', 'stripe@13.11.0'], 'test/across/stacks/fixtures/app'),
  )
  await expect(expectAppToWork(project, ['node', 'app.mjs'])).rejects.toThrow(
    '17 or newer is required',
  )
  await project.install('--force', 'pg@8.10.0', 'stripe@17.0.0')
  await expect(expectAppToWork(project, ['node', 'app.mjs'])).rejects.toThrow(
    '8.11 or newer is required',
  )
})

const npx = (name: string, bin: string) => ['npx', '--yes', '-p', name, bin]

it.each([
  ['npm 11', ['npm'], ['exec', '--']],
  ['pnpm 9', npx('pnpm@9.15.2', 'pnpm'), ['exec']],
  ['pnpm 12', npx('pnpm@12.31.0', 'pnpm'), ['exec']],
  ['Yarn 1', npx('yarn@1.22.22', 'yarn'), ['--silent']],
  ["Yarn 4 and Plug'n'Play", npx('@yarnpkg/cli-dist@4.19.0', 'yarn'), []],
])('installs from its tarball with %s', { timeout: 600_000 }, async (name, manager, exec) => {
  const project = temporary(createProject('test/across/stacks/fixtures/app'))
  const registry = (await project.run(['npm', 'config', 'get', 'registry'])).trim()
  const env = {
    ...withNpm(11),
    // Yarn has a registry of its own, and Yarn 1 would reuse an earlier tarball of the same version.
    [name === 'Yarn 1' ? 'YARN_REGISTRY' : 'YARN_NPM_REGISTRY_SERVER']: registry,
    YARN_CACHE_FOLDER: join(project.dir, '.cache'),
    YARN_ENABLE_TELEMETRY: '0',
  }
  await project.run(
    [...manager, 'add', await packedTarball(), ...['pg', 'stripe'].map(pinned)],
    env,
  )
  // Plug'n'Play has no node_modules, so Yarn must start Node.
  const node = name.startsWith('Yarn 4') ? [...manager, 'node'] : ['node']
  await expectAppToWork(project, [...node, 'app.mjs'], env)
  const cli = [...manager, ...exec, 'hookledger']
  await project.run([...cli, 'init'], env)
  project.write('.env', `DATABASE_URL=${(await openDatabase()).url}`)
  expect(await project.run([...cli, 'audit'], env)).toContain('stripe has never been reconciled')
})

it.each([11, 12])(
  'builds itself from a git URL with npm %i, and bundles without the optional packages',
  async (npm) => {
    const project = temporary(createProject('test/across/stacks/fixtures/app'))
    const env = withNpm(npm)
    expect(parseInt(await project.run(['npm', '--version'], env))).toBe(npm)
    if (npm >= 12)
      project.write('.npmrc', /`(allow-git=\w+)`/.exec(page('docs/getting-started.md').text)[1])
    const commit = (await project.run(['git', '-C', root, 'rev-parse', 'HEAD'])).trim()
    await project.run(['npm', 'install', `git+file://${root}#${commit}`], env)
    expect(await project.run(['node_modules/.bin/hookledger', '--version'])).toMatch(/^\d+\.\d+/)
    const entryPoints = [join(project.dir, 'app.mjs')]
    const bundled = await build({ entryPoints, bundle: true, platform: 'node', write: false })
    expect(bundled.warnings).toEqual([])
  },
  900_000,
)

it('runs "Try a sale" on npm 12 and PostgreSQL 19', async () => {
  const env = userEnvironment({ ...withNpm(12), HOOKLEDGER_POSTGRES: `${tools}/postgres-19` })
  await expect(checkTryASale(await packedTarball(), env)).resolves.toBeUndefined()
}, 900_000)
