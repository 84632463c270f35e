// One node as a real process. Its data directory and ports stay the same across kills and restarts. The process runs
// with `--with-parent`, so it exits when this process does.

import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { constants, setPriority } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { serverEnvironment, serverFlags } from '../../src/cli/runtime.ts'
import { until } from './waiting.ts'

/** The entry point of this working tree. */
export const MAIN: string = fileURLToPath(new URL('../../src/main.ts', import.meta.url))
const READY_WITHIN_MS = 60_000
const EXIT_WITHIN_MS = 60_000
const POLL_MS = 20
/** The environment without `QUORATE_*` variables, so that the user's own settings do not affect test nodes. */
export const WITHOUT_SETTINGS: NodeJS.ProcessEnv = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !name.startsWith('QUORATE_')),
)

export interface NodePlan {
  readonly name: string
  readonly clientPort: number
  readonly peerPort: number
  readonly dir: string
  /** Arguments after `start`. */
  readonly args: readonly string[]
  readonly logFile: string
  /** The entry point to run; by default that of this working tree. */
  readonly main?: string
  /** The address for clients and peers; by default 127.0.0.1. */
  readonly host?: string
  /** A command prefix, such as `ip netns exec …`. It must exec the node, so that signals reach it. */
  readonly startedBy?: readonly string[]
  /** Extra Node.js flags. */
  readonly runtimeFlags?: readonly string[]
  /**
   * Runs the node at the lowest CPU priority until its client port opens. Its startup then takes no CPU time from the
   * running nodes, as if it had its own machine.
   */
  readonly startsAtLowPriority?: boolean
}

export interface Exit {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
}

interface Run {
  readonly child: ChildProcess
  readonly exited: Promise<Exit>
  stdout: string
  exit: Exit | null
}

export class NodeProcess {
  readonly plan: NodePlan
  readonly host: string
  /** The entry point that the next start runs. Changing it upgrades or rolls back the node. */
  main: string
  /** The scheme of `url`. */
  scheme: 'http' | 'https' = 'http'
  #run: Run | null = null
  #incarnations = 0
  #incarnationBeganAt = 0
  #isPaused = false
  #isEnding = false

  constructor(plan: NodePlan) {
    this.plan = plan
    this.main = plan.main ?? MAIN
    this.host = plan.host ?? '127.0.0.1'
  }

  get url(): string {
    return `${this.scheme}://${this.host}:${this.plan.clientPort}`
  }

  /** A port that is free for `--resp-port`. */
  get respPort(): number {
    return this.plan.clientPort + 2
  }

  get name(): string {
    return this.plan.name
  }

  get running(): boolean {
    return this.#run !== null && this.#run.exit === null
  }

  get isPaused(): boolean {
    return this.#isPaused
  }

  /** Whether the node should be serving: it is ready, and has not been paused, signaled or asked to leave. */
  get isHealthy(): boolean {
    return this.running && this.reportedReady && !this.#isPaused && !this.#isEnding
  }

  /** Marks the node as shutting down, so that it is allowed to reject requests. */
  mayEnd(): void {
    this.#isEnding = true
  }

  /** Identifies the period since the last start or signal. This is unrelated to SWIM's incarnation number. */
  get incarnation(): string {
    return String(this.#incarnations)
  }

  get incarnationMs(): number {
    return performance.now() - this.#incarnationBeganAt
  }

  get pid(): number | undefined {
    return this.#run?.child.pid
  }

  /** Whether the node has printed its ready line since it was last started. */
  get reportedReady(): boolean {
    return this.#run?.stdout.includes(`ready ${this.name} `) ?? false
  }

  /** How the last run exited, or null while it is running. */
  get exit(): Exit | null {
    return this.#run?.exit ?? null
  }

  get exited(): Promise<Exit> {
    return this.#run?.exited ?? Promise.resolve({ code: null, signal: null })
  }

  /** Starts the process without waiting for it to be ready. */
  start(...moreArgs: string[]): void {
    if (this.running) throw new Error(`${this.name} is already running`)
    const log = openSync(this.plan.logFile, 'a')
    const [command, ...args] = [
      ...(this.plan.startedBy ?? []),
      process.execPath,
      ...serverFlags(WITHOUT_SETTINGS),
      ...(this.plan.runtimeFlags ?? []),
      this.main,
      'start',
      ...this.plan.args,
      ...moreArgs,
      '--with-parent',
    ]
    const child = spawn(command, args, {
      stdio: ['ignore', 'pipe', log, 'ipc'],
      env: serverEnvironment(WITHOUT_SETTINGS),
    })
    closeSync(log)
    // Resume the node when this process exits, because a stopped node cannot notice that its parent is gone.
    const wake = (): void => void child.kill('SIGCONT')
    process.setMaxListeners(0).once('exit', wake)
    const exited = new Promise<Exit>((done) => {
      child.once('exit', (code, signal) => {
        process.off('exit', wake)
        run.exit = { code, signal }
        done(run.exit)
      })
    })
    const run: Run = { child, exited, stdout: '', exit: null }
    const isLowPriority =
      this.plan.startsAtLowPriority === true && setPriorityOf(child.pid, constants.priority.PRIORITY_LOW)
    child.stdout?.on('data', (chunk: Buffer) => {
      run.stdout += chunk.toString()
    })
    if (isLowPriority) void this.#restorePriority(run)
    this.#run = run
    this.#newIncarnation()
    this.#isPaused = false
    this.#isEnding = false
  }

  /** Restores normal priority once the client port opens, because from then on peers wait for this node's responses. */
  async #restorePriority(run: Run): Promise<void> {
    while (run.exit === null && !(await accepts(this.host, this.plan.clientPort))) await delay(POLL_MS)
    if (run.exit === null) setPriorityOf(run.child.pid, constants.priority.PRIORITY_NORMAL)
  }

  async ready(withinMs: number = READY_WITHIN_MS): Promise<void> {
    await until(
      () => `${this.name} is ready; its log ends:\n${this.logTail()}`,
      () => this.reportedReady || !this.running,
      withinMs,
      20,
    )
    if (!this.reportedReady)
      throw new Error(`${this.name} exited before it was ready; its log ends:\n${this.logTail()}`)
  }

  /** Sends a message over the IPC channel, for a module that `runtimeFlags` preloaded, and returns its reply. */
  async ask(message: object): Promise<unknown> {
    const child = this.#run?.child
    const gone = (): Error => new Error(`${this.name} is not running; its log ends:\n${this.logTail()}`)
    if (!child?.connected) throw gone()
    child.send(message)
    const replies: unknown[] | null = await Promise.race([once(child, 'message'), this.exited.then(() => null)])
    if (replies === null) throw gone()
    return replies[0]
  }

  signal(signal: NodeJS.Signals): void {
    if (!this.running) return
    this.#newIncarnation()
    if (signal === 'SIGSTOP' || signal === 'SIGCONT') this.#isPaused = signal === 'SIGSTOP'
    else this.#isEnding = true
    this.#run?.child.kill(signal)
  }

  /** Sends SIGTERM and waits for the process to exit. */
  async terminate(): Promise<Exit> {
    this.signal('SIGTERM')
    await until(
      () => `${this.name} exits after SIGTERM; its log ends:\n${this.logTail()}`,
      () => !this.running,
      EXIT_WITHIN_MS,
      POLL_MS,
    )
    return this.exited
  }

  #newIncarnation(): void {
    this.#incarnations++
    this.#incarnationBeganAt = performance.now()
  }

  /** Sends SIGKILL and waits for the process to exit. */
  async kill(): Promise<Exit> {
    this.signal('SIGKILL')
    return this.exited
  }

  /** Removes the data directory. The node must not be running. */
  wipe(): void {
    if (this.running) throw new Error(`${this.name} is still running`)
    rmSync(this.plan.dir, { recursive: true, force: true })
  }

  logTail(lines: number = 12): string {
    try {
      return readFileSync(this.plan.logFile, 'utf8').trimEnd().split('\n').slice(-lines).join('\n')
    } catch {
      return ''
    }
  }
}

function accepts(host: string, port: number): Promise<boolean> {
  const socket = connect({ host, port })
  return once(socket, 'connect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy())
}

/**
 * Sets the priority of every thread, because Linux keeps one per thread. Returns false and changes nothing unless this
 * process is root on Linux, because only root can raise the priority again.
 */
function setPriorityOf(pid: number | undefined, priority: number): boolean {
  if (pid === undefined || process.platform !== 'linux' || process.getuid?.() !== 0) return false
  for (const thread of readdirSync(`/proc/${pid}/task`)) setPriority(Number(thread), priority)
  return true
}
