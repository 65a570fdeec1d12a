/**
 * The processes of a campaign under a supervisor: one that dies is started again, as a platform would. It remembers
 * what struck each of them, so that a death that nobody planned is told apart from one that was meant.
 */
import { fork, type ChildProcess } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Mutant } from './mutants.ts'
import type { RoleOrder, RoleReport, RoleSettings } from './role-process.ts'
import { processes, roleOf, type ProcessName, type Role } from './schedule.ts'

/** What every process is given. */
export interface FleetOptions {
  readonly databaseUrl: string
  readonly env: Readonly<Record<string, string>>
  /** The directory of the version that a process runs; null: this one. Asked at each start. */
  readonly version?: (name: ProcessName) => string | null
  /** Ports of the receivers, by name. */
  readonly ports: ReadonlyMap<ProcessName, number>
  /** Where what they print goes. */
  readonly logDir: string
  readonly mutant: Mutant | null
  /** Told of a fault at a step, just before it happens. */
  readonly onFault: (name: ProcessName, step: string, action: string) => void
}

/** The end of a process that nobody had planned. */
export interface Death {
  readonly process: ProcessName
  readonly how: string
}

/** A process as the operating system knows it. */
export interface Member {
  readonly name: ProcessName
  readonly pid: number
}

interface Kept {
  child: ChildProcess | undefined
  isReady: boolean
  /** Its death is meant. */
  isCondemned: boolean
  /** It was started with a fault planned. */
  hasPlan: boolean
  restarts: number
  starts: number
  resume: NodeJS.Timeout | undefined
}

const firstRestartMs = 100
const longestRestartMs = 1000
const terminationMs = 3000

/** The processes. */
export class Fleet {
  readonly #options: FleetOptions
  readonly #members = new Map<ProcessName, Kept>()
  readonly #upgraded = new Set<ProcessName>()
  readonly deaths: Death[] = []
  #isClosing = false

  constructor(options: FleetOptions) {
    this.#options = options
    for (const name of processes)
      this.#members.set(name, {
        child: undefined,
        isReady: false,
        isCondemned: false,
        hasPlan: false,
        restarts: 0,
        starts: 0,
        resume: undefined,
      })
  }

  /** Starts all of them, again after `halt`, and resolves when each is at work. */
  async start(): Promise<void> {
    this.#isClosing = false
    for (const name of processes) this.#spawn(name, '')
    await this.ready(120_000)
  }

  /** Resolves when each is at work. @throws Error after so many milliseconds */
  async ready(withinMs: number): Promise<void> {
    const until = performance.now() + withinMs
    while (this.absent.length > 0) {
      if (performance.now() > until)
        throw new Error(`not at work after ${withinMs} ms: ${this.absent.join(', ')}`)
      await sleep(25)
    }
  }

  /** Those that are not at work now. */
  get absent(): readonly ProcessName[] {
    return processes.filter((name) => !this.#of(name).isReady)
  }

  /** Whether it is at work, or comes to be within so many milliseconds. */
  async isThere(name: ProcessName, withinMs: number): Promise<boolean> {
    const until = performance.now() + withinMs
    while (!this.#of(name).isReady && performance.now() < until) await sleep(25)
    return this.#of(name).isReady
  }

  /** Those that are at work now, with the operating system's numbers. */
  get members(): readonly Member[] {
    return processes.flatMap((name) => {
      const { child, isReady } = this.#of(name)
      return isReady && child?.pid !== undefined ? [{ name, pid: child.pid }] : []
    })
  }

  /** The operating system's numbers of a role's processes. */
  pids(role: Role): number[] {
    return processes
      .filter((name) => roleOf(name) === role)
      .flatMap((name) => this.#of(name).child?.pid ?? [])
  }

  /** How often processes were started again. */
  get restarts(): number {
    return [...this.#members.values()].reduce((sum, each) => sum + each.starts - 1, 0)
  }

  /** SIGKILL. */
  kill(name: ProcessName): void {
    const member = this.#of(name)
    member.isCondemned = true
    member.child?.kill('SIGKILL')
  }

  /** Ends it as a platform does, with SIGTERM and later SIGKILL. From now on it starts with the new catalogue. */
  upgrade(name: ProcessName): void {
    const member = this.#of(name)
    const { child } = member
    this.#upgraded.add(name)
    member.isCondemned = true
    member.isReady = false
    child?.kill('SIGTERM')
    setTimeout(() => child?.kill('SIGKILL'), terminationMs).unref()
  }

  /** The port of a receiver; 0 for another role. */
  portOf(name: ProcessName): number {
    return this.#options.ports.get(name) ?? 0
  }

  /** SIGSTOP, and SIGCONT after so many milliseconds. */
  stop(name: ProcessName, forMs: number): void {
    const member = this.#of(name)
    member.child?.kill('SIGSTOP')
    this.#resumeAfter(member, forMs)
  }

  /** Plans a fault at a step; one that is starting gets it when it is at work, one that is gone begins with it. */
  plan(name: ProcessName, plan: string, forMs: number): void {
    const member = this.#of(name)
    if (plan.includes(':stop')) this.#resumeAfter(member, forMs + 3000)
    if (member.isReady) this.#tell(member, plan)
    else this.#next.set(name, plan)
  }

  #tell({ child }: Kept, plan: string): void {
    const order: RoleOrder = { kind: 'plan', plan }
    child?.send(order, () => {})
  }

  readonly #next = new Map<ProcessName, string>()

  /** Lets every one go on that stands still. */
  resumeAll(): void {
    for (const member of this.#members.values()) {
      clearTimeout(member.resume)
      member.child?.kill('SIGCONT')
      member.restarts = 0
    }
    this.#next.clear()
  }

  /** Takes out whatever was planned and has not happened. What hangs, hangs until it helps itself. */
  async heal(): Promise<void> {
    this.resumeAll()
    for (const [name, member] of this.#members) {
      if (member.isReady) this.#tell(member, '')
      // one that is still starting may have been given a plan, and would come to it long after everything healed
      else if (member.hasPlan) this.kill(name)
    }
    // one may have stopped itself at the very step before it read that
    await sleep(500)
    this.resumeAll()
  }

  /** Ends all of them; `start` starts them again. */
  async halt(): Promise<void> {
    this.#isClosing = true
    for (const [name, member] of this.#members) {
      clearTimeout(member.resume)
      const { child } = member
      if (child === undefined || child.exitCode !== null || child.signalCode !== null) continue
      const gone = new Promise<void>((resolve) => child.once('exit', () => resolve()))
      this.kill(name)
      await gone
      member.isReady = false
    }
  }

  #of(name: ProcessName): Kept {
    return this.#members.get(name)!
  }

  #resumeAfter(member: Kept, forMs: number): void {
    clearTimeout(member.resume)
    member.resume = setTimeout(() => member.child?.kill('SIGCONT'), forMs)
  }

  #spawn(name: ProcessName, plan: string): void {
    const member = this.#of(name)
    const { databaseUrl, env, logDir, mutant, onFault } = this.#options
    const settings: RoleSettings = {
      role: roleOf(name),
      port: this.portOf(name),
      isUpgraded: this.#upgraded.has(name),
      databaseUrl,
      plan,
      mutant,
    }
    const log = openSync(join(logDir, `${name}.log`), 'a')
    // Under the test runner this file is source, and scripts/compile.mjs has built the processes.
    const folder = import.meta.url.endsWith('.ts') ? '../.build/campaign' : '.'
    const own = new URL(`${folder}/role-process.js`, import.meta.url)
    const home = this.#options.version?.(name) ?? null
    const script = home === null ? fileURLToPath(own) : join(home, 'campaign', 'role-process.ts')
    const child = fork(script, [JSON.stringify(settings)], {
      // the names of the package's own modules are resolved from where a process is at home
      ...(home !== null && { cwd: home }),
      execArgv: home === null ? [] : ['--import', 'tsx'],
      env: { ...process.env, ...env },
      stdio: ['ignore', log, log, 'ipc'],
      serialization: 'json',
    })
    closeSync(log)
    member.child = child
    member.isReady = false
    member.isCondemned = false
    member.hasPlan = plan !== ''
    member.starts++
    child.on('message', (report: RoleReport) => {
      if (report.kind === 'ready') {
        // The report of a process that is being ended must not pass for its successor's.
        if (member.isCondemned) return
        member.isReady = true
        member.restarts = 0
        const planned = this.#next.get(name)
        this.#next.delete(name)
        if (planned !== undefined) this.#tell(member, planned)
        return
      }
      if (report.action === 'kill') member.isCondemned = true
      onFault(name, report.step, report.action)
    })
    child.on('error', () => {})
    // 'exit' can come before the message that announces a planned kill. 'close' cannot.
    child.once('close', (code, signal) => {
      if (member.child === child) this.#died(name, signal ?? `exit code ${code}`)
    })
  }

  #died(name: ProcessName, how: string): void {
    const member = this.#of(name)
    if (this.#isClosing) return
    // one that never came to work had no database to start on: that is an answer, and not a death
    if (member.isReady && !member.isCondemned) this.deaths.push({ process: name, how })
    member.isReady = false
    const delayMs = Math.min(firstRestartMs * 2 ** member.restarts, longestRestartMs)
    member.restarts++
    setTimeout(() => {
      if (this.#isClosing) return
      const plan = this.#next.get(name) ?? ''
      this.#next.delete(name)
      this.#spawn(name, plan)
    }, delayMs)
  }
}
