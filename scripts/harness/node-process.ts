// One node as a real process, with the signals and pauses that fault tests need. Its data directory and ports stay the
// same across kills and restarts, and each start is a `ChildNode`.

import { once } from 'node:events'
import { readdirSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { constants, setPriority } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import {
  ChildNode,
  type ChildNodePlan,
  type Exit,
  HOST,
  withoutSettings,
} from '../../src/tools/cli/processes/child-node.ts'
import type { PortPair } from './ports.ts'
import { HANG_MS, until } from './waiting.ts'

/** The entry point of this working tree. */
export const MAIN: string = fileURLToPath(new URL('../../src/main.ts', import.meta.url))
const POLL_MS = 20
export const WITHOUT_SETTINGS: NodeJS.ProcessEnv = withoutSettings()

export interface NodePlan extends ChildNodePlan {
  readonly clientPort: number
  readonly peerPort: number
  readonly dir: string
  /** The entry point to run; by default that of this working tree. */
  readonly main?: string | undefined
  /** The address for clients and peers; by default 127.0.0.1. */
  readonly host?: string
  /**
   * Runs the node at the lowest CPU priority until its client port opens. Its startup then takes no CPU time from the
   * running nodes, as if it had its own machine.
   */
  readonly startsAtLowPriority?: boolean | undefined
}

export class NodeProcess {
  readonly plan: NodePlan
  readonly host: string
  /** The entry point that the next start runs. Changing it upgrades or rolls back the node. */
  main: string
  /** The Node.js flags of the next start. */
  runtimeFlags: NodePlan['runtimeFlags']
  /** The scheme of `url`. */
  scheme: 'http' | 'https' = 'http'
  #run: ChildNode | null = null
  #incarnations = 0
  #incarnationBeganAt = 0
  #isPaused = false
  #isEnding = false

  /** A node whose flags are its name, ports and directory, and then `args`. By default it logs next to its directory. */
  static at(
    name: string,
    ports: PortPair,
    dir: string,
    args: readonly string[],
    more: Partial<NodePlan> = {},
  ): NodeProcess {
    const { client: clientPort, peer: peerPort } = ports
    const storage = args.includes('--memory') ? [] : ['--data', dir]
    const own = ['--name', name, '--port', String(clientPort), '--peer-port', String(peerPort), ...storage]
    return new NodeProcess({ name, clientPort, peerPort, dir, args: [...own, ...args], logFile: `${dir}.log`, ...more })
  }

  constructor(plan: NodePlan) {
    this.plan = plan
    this.main = plan.main ?? MAIN
    this.runtimeFlags = plan.runtimeFlags
    this.host = plan.host ?? HOST
  }

  get url(): string {
    return `${this.scheme}://${this.host}:${this.plan.clientPort}`
  }

  /** A port that is free for `--resp-port`. */
  get respPort(): number {
    return this.plan.clientPort + 2
  }

  get sentinelPort(): number {
    return this.plan.clientPort + 3
  }

  get name(): string {
    return this.plan.name
  }

  get running(): boolean {
    return this.#run?.running ?? false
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
    return this.#run?.pid
  }

  /** Whether the node has printed its ready line since it was last started. */
  get reportedReady(): boolean {
    return this.#run?.isReady ?? false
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
    const { plan, main: script, runtimeFlags } = this
    const args = [...plan.args, ...moreArgs]
    const run = new ChildNode({ ...plan, script, runtimeFlags, args }, withoutSettings(), null)
    // Resume the node when this process exits, because a stopped node cannot notice that its parent is gone. A
    // standalone node never notices it.
    const onExit = (): void => void run.child.kill(plan.isStandalone ? 'SIGKILL' : 'SIGCONT')
    process.setMaxListeners(0).once('exit', onExit)
    void run.exited.then(() => process.off('exit', onExit))
    if (plan.startsAtLowPriority && setPriorityOf(run.pid, constants.priority.PRIORITY_LOW))
      void this.#restorePriority(run)
    this.#run = run
    this.#newIncarnation()
    this.#isPaused = false
    this.#isEnding = false
  }

  /** Restores normal priority once the client port opens, because from then on peers wait for this node's responses. */
  async #restorePriority(run: ChildNode): Promise<void> {
    while (run.running && !(await accepts(this.host, this.plan.clientPort))) await delay(POLL_MS)
    if (run.running) setPriorityOf(run.pid, constants.priority.PRIORITY_NORMAL)
  }

  async ready(withinMs: number = HANG_MS): Promise<void> {
    if (this.#run === null) throw new Error(`${this.name} has not been started`)
    await this.#run.readyWithin(withinMs)
  }

  /** Kills the node if it runs, starts it, and waits until it is ready. */
  async restart({ isWiped = false }: { readonly isWiped?: boolean } = {}): Promise<void> {
    await this.kill()
    if (isWiped) this.wipe()
    this.start()
    await this.ready()
  }

  /** Sends a message over the IPC channel, for a module that `runtimeFlags` preloaded, and returns its reply. */
  async ask(message: object | string): Promise<unknown> {
    const child = this.#run?.child
    const gone = (): Error => new Error(`${this.name} is not running; its log ends:\n${this.logTail()}`)
    if (!child?.connected) throw gone()
    // A failed send means that the node has exited, which is reported below.
    child.send(message, () => {})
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
      HANG_MS,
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
    return this.#run?.logTail(lines) ?? ''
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
