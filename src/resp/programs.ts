// Runs programs (`program-codec.ts`) at a primary replica, one at a time and in time slices, so that the node keeps
// serving.
//
// A hook in Lua cannot interrupt a library function such as a pattern match, and `pcall` would catch its error. So V8's
// watchdog ends a slice that takes too long, wherever it is. The interpreter is then in an unknown state, and is
// replaced.

import { setImmediate } from 'node:timers/promises'
import { type Context, createContext, Script } from 'node:vm'
import type { Interpreter, Programs } from '../atomic/serial-batch.ts'
import type { ScriptRequest } from '../node/api.ts'
import { wordOf } from './commands/arguments.ts'
import { type MembersBelow, runOnDraft } from './commands/plans.ts'
import { COMMANDS } from './commands/table.ts'
import { Draft } from './draft.ts'
import { SCRIPT_MS_MAX } from './limits.ts'
import { ScriptRunner } from './lua/script-runner.ts'
import { decodeProgram, packReply, type Program } from './program-codec.ts'
import { type Reply, ReplyError } from './reply.ts'
import { type AskMembers, ScriptCache } from './script-cache.ts'

const SLICE_MS = 10
/** A program that timed out with less than half of its time limit spent on the CPU is retried this many times. */
const RETRIES_MAX = 2
const TOO_SLOW = new ReplyError(`ERR the script was stopped after ${SCRIPT_MS_MAX} ms; nothing was written`)
const NO_LUA = new ReplyError('ERR a node could not load Lua; check its installation')
const TOO_LARGE = new ReplyError('ERR the reply is too large; nothing was written')

interface Task {
  readonly resolve: () => void
  readonly work: (interpret: Interpreter) => void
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
    const { words } = decodeProgram(program)
    const name = wordOf(words[0])
    this.#needsLua ||= COMMANDS.get(name)?.kind !== 'key'
    const sha = name.startsWith('evalsha') ? wordOf(words[1]) : null
    return sha === null || this.scripts.get(sha) ? null : this.scripts.find(sha)
  }

  schedule(work: Task['work']): Promise<void> {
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
      do (tasks[done] as Task).work(this.#interpret)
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
      const reply = packReply(isTimeout ? TOO_SLOW : errorOf(error))
      task.work((_program, cell) => ({ cell, reply }))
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

  #runScript(program: Program, draft: Draft): Reply {
    this.#hasRunScript = true
    return this.#watched(() => (this.#runner ? this.#runner.run(program, draft) : NO_LUA))
  }

  readonly #interpret: Interpreter = (bytes, cell, nowMs, replyBytesMax) => {
    const program = decodeProgram(bytes)
    const draft = new Draft(cell, nowMs, this.#valueBytesMax, this.random)
    const command = COMMANDS.get(wordOf(program.words[0]))
    const reply = packReply(
      command?.kind === 'key' ? runOnDraft(draft, command, program.words) : this.#runScript(program, draft),
    )
    return reply.length <= replyBytesMax ? { cell: draft.cell, reply } : { cell, reply: packReply(TOO_LARGE) }
  }
}

function errorOf(error: unknown): ReplyError {
  const why = error instanceof RangeError ? 'a stack overflow' : `an internal error (${String(error)})`
  return error instanceof ReplyError
    ? error
    : new ReplyError(`ERR the command was stopped by ${why}; nothing was written`)
}
