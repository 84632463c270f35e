// Runs the steps of programs one at a time, in one slice of each iteration of the event loop, so that the node keeps
// serving.
//
// If tasks ran strictly in the order of arrival, one long transaction or a burst of endless scripts would keep all
// other programs waiting until they time out. So an `Owner` whose tasks outlast a slice goes to the back of the queue,
// and so does every owner that uses a script which has just been slow, or that belongs to the same tenant.
//
// A hook in Lua cannot interrupt a library function such as a pattern match, and `pcall` would catch its error. So V8's
// watchdog ends a slice with scripts that takes too long, wherever it is. The interpreter is then in an unknown state,
// and is replaced.
//
// Invariants: an owner's tasks run in order. A slice changes nothing here but its counters, because it can end
// anywhere.

import type { Tenant } from '../../support/tenant-shares.ts'
import { hash } from 'node:crypto'
import { setImmediate, setTimeout } from 'node:timers/promises'
import { type Context, createContext, Script } from 'node:vm'
import { SCRIPT_MS_MAX, SCRIPTS_MAX, SLICE_MS } from './limits.ts'
import { ReplyError } from './reply.ts'
import { restAfter } from './time-slices.ts'

/** A step that timed out with less than half of its time limit spent on the CPU is retried this many times. */
const RETRIES_MAX = 2
const TOO_SLOW = new ReplyError(`ERR the script was stopped after ${SCRIPT_MS_MAX} ms; nothing was written`)

/** What a task belongs to: a transaction, or a batch of commands on one key. */
export interface Owner {
  /** The source or SHA-1 of its first script, or null if it has none. */
  script: Buffer | null
  /** The hash of `script`, once it has been needed. */
  scriptHash?: string
  /** The tenant of its first script that has one. */
  tenant?: Tenant
}

/**
 * Runs one step of a task. A step that was stopped is called once more, with `stop` as the reply to give instead of
 * running its program.
 */
export type RunStep = (step: number, stop: ReplyError | null) => void

/** What a queue of scripts needs to know about Lua. */
export interface Interpreting {
  isUsable(): boolean
  load(): Promise<void>
  discard(): void
}

interface Task {
  readonly owner: Owner
  readonly work: RunStep
  readonly steps: number
  readonly resolve: (stepsDone: number) => void
  stepsDone: number
  retries: number
}

export class ProgramQueue {
  readonly #lua: Interpreting | null
  #tasks: Task[] = []
  /** The hashes of the scripts that have been slow. The set is emptied whenever the queue is empty. */
  readonly #slowScripts = new Set<string>()
  #restsUntil = -Infinity
  #watchdog: { readonly script: Script; readonly context: Context } | null = null

  /** A queue without `lua` must get no scripts: it runs without a watchdog, because that costs a thread. */
  constructor(lua: Interpreting | null) {
    this.#lua = lua
  }

  /** Resolves with the number of steps that have run: at least one, and all unless the slice has ended first. */
  run(owner: Owner, steps: number, work: RunStep): Promise<number> {
    return new Promise((resolve) => {
      if (this.#tasks.push({ owner, work, steps, resolve, stepsDone: 0, retries: 0 }) === 1) void this.#drain()
    })
  }

  async #drain(): Promise<void> {
    while (this.#tasks.length > 0) {
      const restMs = this.#restsUntil - performance.now()
      await (restMs > 0 ? setTimeout(restMs) : setImmediate())
      if (this.#lua?.isUsable() === false) await this.#lua.load()
      if (this.#slowScripts.size > 0) this.#moveBack((owner) => this.#slowScripts.has(scriptHashOf(owner)))
      const startedAt = performance.now()
      const at = this.#runSlice()
      const { owner: last, stepsDone } = this.#tasks[at] as Task
      const ended = this.#tasks.splice(0, stepsDone > 0 ? at + 1 : at)
      const endedAt = performance.now()
      this.#restsUntil = endedAt + restAfter(endedAt - startedAt)
      for (const task of ended) task.resolve(task.stepsDone)
      if (last === this.#tasks[0]?.owner) this.#moveBack((owner) => owner === last)
      if (last.tenant !== undefined) this.#moveBack(({ tenant }) => tenant === last.tenant)
      const wasSlow = last.script !== null && this.#restsUntil > endedAt
      if (wasSlow && this.#slowScripts.size < SCRIPTS_MAX) this.#slowScripts.add(scriptHashOf(last))
    }
    this.#slowScripts.clear()
  }

  #moveBack(isMoved: (owner: Owner) => boolean): void {
    const { front = [], back = [] } = Object.groupBy(this.#tasks, ({ owner }) => (isMoved(owner) ? 'back' : 'front'))
    this.#tasks = front.concat(back)
  }

  /** Returns the index of the task in which the slice has ended. All earlier ones are done. */
  #runSlice(): number {
    const tasks = this.#tasks
    const endsAt = performance.now() + SLICE_MS
    const usage = process.threadCpuUsage()
    let at = 0
    const currentTask = (): Task | undefined => {
      const task = tasks[at]
      return task !== undefined && task.stepsDone === task.steps ? tasks[++at] : task
    }
    const slice = (): void => {
      for (let task = currentTask(); task !== undefined; task = currentTask()) {
        task.work(task.stepsDone, null)
        task.stepsDone++
        if (performance.now() >= endsAt || this.#lua?.isUsable() === false) return
      }
    }
    try {
      if (this.#lua) this.#watch(slice)
      else slice()
    } catch (error) {
      this.#lua?.discard()
      const task = currentTask()
      const isTimeout = (error as NodeJS.ErrnoException | null)?.code === 'ERR_SCRIPT_EXECUTION_TIMEOUT'
      const { user, system } = process.threadCpuUsage(usage)
      const wasStarved = isTimeout && (user + system) / 1000 < SCRIPT_MS_MAX / 2
      if (task !== undefined && !(wasStarved && task.retries++ < RETRIES_MAX))
        task.work(task.stepsDone++, isTimeout ? TOO_SLOW : errorOf(error))
    }
    return Math.min(at, tasks.length - 1)
  }

  /** Throws if `slice` takes too long. */
  #watch(slice: () => void): void {
    const { script, context } = (this.#watchdog ??= { script: new Script('slice()'), context: createContext() })
    context['slice'] = slice
    try {
      script.runInContext(context, { timeout: SLICE_MS + SCRIPT_MS_MAX })
    } finally {
      context['slice'] = null
    }
  }
}

function scriptHashOf(owner: Owner): string {
  return (owner.scriptHash ??= hash('sha1', owner.script ?? ''))
}

function errorOf(error: unknown): ReplyError {
  const why = error instanceof RangeError ? 'a stack overflow' : `an internal error (${String(error)})`
  return error instanceof ReplyError
    ? error
    : new ReplyError(`ERR the command was stopped by ${why}; nothing was written`)
}
