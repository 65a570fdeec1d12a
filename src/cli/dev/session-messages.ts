/** What `dev` and the process of its session tell each other. */

/** The command's options. */
export interface DevOptions {
  readonly file: string
  readonly port: number | undefined
  readonly host: string
  readonly console: boolean
  /** False if the app runs the only worker. */
  readonly worker: boolean
  /** The app's webhook route, if it receives the simulated events itself. */
  readonly forwardTo: string | undefined
  /** The app's earlier webhook route, which gets the simulated events too. */
  readonly oldWebhook: string | undefined
  /** True if only that route gets them, and Hookledger does not start. */
  readonly beforeMove: boolean
}

/** What a session is started with. */
export interface SessionPlan extends DevOptions {
  /** The addresses of the three relays. */
  readonly url: string
  readonly providerUrl: string
  readonly emailUrl: string
  /** False if `DATABASE_URL` has named the database. */
  readonly hasOwnDatabase: boolean
  /** How far the simulated clock has been advanced. */
  readonly aheadMs: number
  /** The addresses that the last session printed. Null until one has been ready. */
  readonly printed: string | null
}

/** From the session. Its URLs are where the relays pass their connections. */
export type SessionReport =
  | { readonly kind: 'simulating'; readonly providerUrl: string; readonly emailUrl: string }
  | { readonly kind: 'ready'; readonly url: string; readonly printed: string }
  | { readonly kind: 'clock'; readonly aheadMs: number }
  /** Asks for the provider's relay to be drained. */
  | { readonly kind: 'drain' }

/** To the session. */
export type SessionOrder = 'stop' | 'drained'

/** Milliseconds that the server and the worker each get to finish their current work. */
export const stopMs = 8000
