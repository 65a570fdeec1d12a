/** `hookledger dev`: everything in one go. */
import type { CommandDef } from 'citty'
import { flag, option } from '../../args.ts'
import { command, usageError } from '../../command.ts'
import { findConfigFile } from '../../config-file.ts'
import { defaultPort, DevSupervisor } from '../../dev/supervisor.ts'
import { portOf } from './start.ts'

function routeOf(name: string, url: string | undefined): string | undefined {
  if (url === undefined || (/^https?:\/\//.test(url) && URL.canParse(url))) return url
  throw usageError(`--${name} must be a URL such as http://localhost:3000/webhooks/stripe`)
}

/** The command. */
export const devCommand: CommandDef = command(
  'Run everything locally and reload it when you edit; starts PostgreSQL unless DATABASE_URL is set',
  {
    port: option(`Listen on this port (default: PORT, else ${defaultPort} or a free one)`),
    host: option('Listen on this address (default: HOST, else 127.0.0.1)'),
    'forward-to': option(
      "Send simulated webhooks to your app's route (default: the built-in receiver)",
      'URL',
    ),
    'old-webhook': option(
      'Also send simulated webhooks to the route that you had before Hookledger, to rehearse a move (default: none)',
      'URL',
    ),
    'before-move': flag(
      'With --old-webhook, do not start Hookledger, so that the sales become existing customers (default: false)',
    ),
    console: {
      type: 'boolean',
      description: 'Serve the console (default: true)',
      negativeDescription: 'Do not serve the console',
      default: true,
    },
    worker: {
      type: 'boolean',
      description: 'Process events and send operations (default: true)',
      negativeDescription: "Leave events and operations to your app's worker",
      default: true,
    },
  },
  async ({ args, out, world }) => {
    world.environment.checkAll()
    const port = portOf(args.port) ?? world.environment.port
    const host = args.host ?? world.environment.host ?? '127.0.0.1'
    const forwardTo = routeOf('forward-to', args['forward-to'])
    const oldWebhook = routeOf('old-webhook', args['old-webhook'])
    const beforeMove = args['before-move'] === true
    if (beforeMove && oldWebhook === undefined)
      throw usageError("--before-move needs --old-webhook with the URL of your app's present route")
    if (oldWebhook !== undefined && oldWebhook === forwardTo)
      throw usageError("--forward-to is Hookledger's route, so it must differ from --old-webhook")
    const file = findConfigFile(world.cwd, args.config)
    const outputFlags = [
      ...(out.json ? ['--json'] : []),
      ...(args.quiet === true ? ['--quiet'] : []),
      ...(args.color ? [] : ['--no-color']),
    ]
    return new DevSupervisor(world, out, outputFlags).run({
      file,
      port,
      host,
      forwardTo,
      oldWebhook,
      beforeMove,
      console: args.console !== false,
      worker: args.worker !== false,
    })
  },
)
