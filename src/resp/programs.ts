// Runs programs (`program-codec.ts`), one at a time and in time slices, so that the node keeps serving. It runs them for
// the keys of which this node is a primary replica, and for the transactions of its own clients.
//
// A hook in Lua cannot interrupt a library function such as a pattern match, and `pcall` would catch its error. So V8's
// watchdog ends a slice that takes too long, wherever it is. The interpreter is then in an unknown state, and is
// replaced.

import { setImmediate } from 'node:timers/promises'
import { type Context, createContext, Script } from 'node:vm'
import type { Interpreter, Programs } from '../atomic/serial-batch.ts'
import type { Cells } from '../core/atomic/steps.ts'
import { hashOfFields } from '../core/hash64.ts'
import type { ScriptRequest } from '../node/api.ts'
import { TRANSACTION_KEYS_MAX } from '../service/limits.ts'
import { wordOf } from './commands/arguments.ts'
import type { KeyCommand, Run, Sequence } from './commands/command.ts'
import { type MembersBelow, runOnDrafts } from './commands/plans.ts'
import { COMMANDS } from './commands/table.ts'
import { Drafts } from './draft.ts'
import { REPLY_BYTES_MAX, SCRIPT_MS_MAX, SCRIPT_REPLY_BYTES_MAX } from './limits.ts'
import { ScriptRunner } from './lua/script-runner.ts'
import { decodeProgram, packReply, type Program } from './program-codec.ts'
import { type Reply, ReplyError, ValueTooLarge, weightOf } from './reply.ts'
import { type AskMembers, ScriptCache } from './script-cache.ts'

const SLICE_MS = 10
const SHARED_REPLY_BYTES_MAX = SCRIPT_REPLY_BYTES_MAX / 8
/** A program that timed out with less than half of its time limit spent on the CPU is retried this many times. */
const RETRIES_MAX = 2
const TOO_SLOW = new ReplyError(`ERR the script was stopped after ${SCRIPT_MS_MAX} ms; nothing was written`)
const NO_LUA = new ReplyError('ERR a node could not load Lua; check its installation')
const TOO_LARGE = new ReplyError('ERR the reply is too large; nothing was written')

interface Task {
  readonly resolve: () => void
  /** A task that was stopped is called once more, with the reply to give instead of running its program. */
  readonly work: (stop: ReplyError | null) => void
  retries: number
}

export class RedisPrograms implements Programs {
  readonly scripts: ScriptCache
  readonly random: () => number
  readonly #valueBytesMax: number
  readonly #membersBelow: MembersBelow
  readonly #tasks: Task[] = []
  #watchdog: { readonly script: Script; readonly context: Context } | null = null
  #needsLua = false
  /** A watchdog costs a thread, so a slice gets one only if the last slice ran a script. Otherwise each script does. */
  #hasRunScript = false
  #isWatched = false
  #runner: ScriptRunner | null = null
  /** Those of the script that is running or was just stopped. */
  #drafts: Drafts | null = null

  constructor(valueBytesMax: number, ask: AskMembers, random: () => number, membersBelow: MembersBelow) {
    this.#membersBelow = membersBelow
    this.random = random
    this.#valueBytesMax = valueBytesMax
    this.scripts = new ScriptCache(ask)
  }

  answer(request: ScriptRequest): Uint8Array | null {
    return this.scripts.answer(request)
  }

  prepare(program: Uint8Array): Promise<unknown> | null {
    return this.#prepare(decodeProgram(program))
  }

  #prepare({ words }: Program): Promise<unknown> | null {
    const name = wordOf(words[0])
    this.#needsLua ||= COMMANDS.get(name)?.kind !== 'key'
    const sha = name.startsWith('evalsha') ? wordOf(words[1]) : null
    return sha === null || this.scripts.get(sha) ? null : this.scripts.find(sha)
  }

  schedule(work: (interpret: Interpreter) => void): Promise<void> {
    return this.#enqueue((stop) =>
      work((bytes, cell, nowMs, replyBytesMax) => {
        const program = decodeProgram(bytes)
        const key = program.key as string
        const { drafts, reply } = this.#run(program, new Map([[key, cell]]), nowMs, stop)
        if (program.mayAddKeys && drafts.lacksKey) return { cell, reply: packReply({ wanted: drafts.keys }) }
        const packed = packReply(reply)
        return packed.length <= replyBytesMax
          ? { cell: drafts.of(key).cell, reply: packed }
          : { cell, reply: packReply(TOO_LARGE) }
      }),
    )
  }

  /** Fetches the programs' scripts. No program starts after `endsAt`, which is on the clock of `performance.now`. */
  async sequenceOf(programs: readonly Program[], endsAt: number): Promise<Sequence> {
    await Promise.all(programs.flatMap((program) => this.#prepare(program) ?? []))
    const seeded = programs.map((program) => ({ ...program, seed: program.seed ?? this.random() }))
    const writes = programs.map(repeatableWriteOf)
    return async (before, nowMs) => {
      const [cells, keys, replies] = [new Map(before), new Set<string>(), [] as Reply[]]
      // A task may be repeated, so it only records its changes, and the next one applies them.
      let last = { next: 0, changes: new Map() as Cells, weight: 0 }
      let type = 'done' as Run['type']
      const advance = (): void => {
        for (const [key, cell] of last.changes) cells.set(key, cell)
        if (last.weight > REPLY_BYTES_MAX) type = 'too-large'
      }
      // Neighboring writes before `end` share their drafts, so that a collection is not encoded again for each.
      const runFrom = (at: number, stop: ReplyError | null, end: number = programs.length): void => {
        if (at < last.next) return
        advance()
        if (performance.now() >= endsAt) type = 'late'
        if (type !== 'done' || keys.size > TRANSACTION_KEYS_MAX) return
        const { drafts, reply } = this.#run(seeded[at] as Program, cells, nowMs, stop)
        const isTooLarge = drafts.changes.size > 0 && packReply(reply).length > SCRIPT_REPLY_BYTES_MAX
        if (isTooLarge) drafts.discardChanges()
        replies[at] = isTooLarge ? TOO_LARGE : reply
        let [next, weight] = [at + 1, last.weight + weightOf(replies[at])]
        const sharesUntil = writes[at] && !stop && !isTooLarge ? performance.now() + SLICE_MS : -Infinity
        for (; next < end && writes[next] && performance.now() < sharesUntil; next++) {
          const shared = runOnDrafts(drafts, writes[next] as KeyCommand, (programs[next] as Program).words)
          // Shared drafts cannot undo one command, so a command that reaches a limit needs its own.
          if (shared instanceof ValueTooLarge || weightOf(shared) > SHARED_REPLY_BYTES_MAX)
            return runFrom(at, stop, next)
          weight += weightOf((replies[next] = shared))
        }
        for (const key of drafts.keys) keys.add(key)
        last = { next, changes: drafts.changes, weight }
      }
      await Promise.all(programs.map((_, at) => this.#enqueue((stop) => runFrom(at, stop))))
      advance()
      if (![...keys].every((key) => before.has(key))) type = 'lacks-key'
      return { type, replies, changes: cells, keys: [...keys] }
    }
  }

  #enqueue(work: Task['work']): Promise<void> {
    return new Promise((resolve) => {
      if (this.#tasks.push({ work, resolve, retries: 0 }) === 1) void this.#drain()
    })
  }

  async #drain(): Promise<void> {
    const tasks = this.#tasks
    while (tasks.length > 0) {
      await setImmediate()
      // If Lua cannot be loaded, scripts fail and other commands still run.
      if (this.#needsLua && this.#runner?.isUsable !== true)
        this.#runner = await ScriptRunner.load(this.scripts, this.random(), this.#membersBelow).catch(() => null)
      for (const { resolve } of tasks.splice(0, this.#runSlice())) resolve()
    }
  }

  /** Returns the number of tasks that have ended. */
  #runSlice(): number {
    const tasks = this.#tasks
    const [endsAt, usage] = [performance.now() + SLICE_MS, process.threadCpuUsage()]
    let done = 0
    const slice = (): void => {
      do (tasks[done] as Task).work(null)
      while (++done < tasks.length && performance.now() < endsAt && this.#runner?.isUsable !== false)
    }
    const hasScripts = this.#hasRunScript
    this.#hasRunScript = false
    try {
      if (hasScripts) this.#watched(slice)
      else slice()
      return done
    } catch (error) {
      this.#runner = null
      const task = tasks[done]
      const isTimeout = (error as NodeJS.ErrnoException | null)?.code === 'ERR_SCRIPT_EXECUTION_TIMEOUT'
      const { user, system } = process.threadCpuUsage(usage)
      const wasStarved = isTimeout && (user + system) / 1000 < SCRIPT_MS_MAX / 2
      if (task === undefined || (wasStarved && task.retries++ < RETRIES_MAX)) return done
      task.work(isTimeout ? TOO_SLOW : errorOf(error))
      return done + 1
    }
  }

  /** Throws if `work` takes too long. */
  #watched<Result>(work: () => Result): Result {
    if (this.#isWatched) return work()
    const { script, context } = (this.#watchdog ??= { script: new Script('work()'), context: createContext() })
    context['work'] = work
    this.#isWatched = true
    try {
      return script.runInContext(context, { timeout: SLICE_MS + SCRIPT_MS_MAX }) as Result
    } finally {
      this.#isWatched = false
    }
  }

  #run(
    program: Program,
    cells: Cells,
    nowMs: number,
    stop: ReplyError | null,
  ): { readonly drafts: Drafts; readonly reply: Reply } {
    const random = program.seed === undefined ? this.random : randomFrom(program.seed)
    const drafts = new Drafts(cells, nowMs, this.#valueBytesMax, random)
    // A script may have run for too long only because it lacked a key, so its keys still count.
    for (const key of (stop && this.#drafts?.keys) ?? []) drafts.of(key)
    this.#drafts = drafts
    const command = COMMANDS.get(wordOf(program.words[0]))
    const reply =
      stop ?? (command?.kind === 'key' ? runOnDrafts(drafts, command, program.words) : this.#runScript(program, drafts))
    this.#drafts = null
    return { drafts, reply }
  }

  #runScript(program: Program, drafts: Drafts): Reply {
    this.#hasRunScript = true
    return this.#watched(() => (this.#runner ? this.#runner.run(program, drafts) : NO_LUA))
  }
}

/** The program's command, if that is a write on keys which needs no random numbers of its own. */
function repeatableWriteOf({ words }: Program): KeyCommand | null {
  const name = wordOf(words[0])
  const command = COMMANDS.get(name)
  return command?.kind === 'key' && command.access === 'write' && name !== 'spop' ? command : null
}

/** Returns the same numbers for the same seed, which is from 0 to 1. */
function randomFrom(seed: number): () => number {
  let count = 0
  return () => hashOfFields([String(seed), String(count++)]).lo / 2 ** 32
}

function errorOf(error: unknown): ReplyError {
  const why = error instanceof RangeError ? 'a stack overflow' : `an internal error (${String(error)})`
  return error instanceof ReplyError
    ? error
    : new ReplyError(`ERR the command was stopped by ${why}; nothing was written`)
}
