// Times the runs of tenants' scripts, and refuses those for which `script-overruns.ts` has no time left.

import { hash } from 'node:crypto'
import { wordOf } from './commands/arguments.ts'
import { tryAgain } from './failures.ts'
import { LUA_RELOAD_MS, SCRIPT_OVERHEAD_MS, SCRIPT_RUN_MS } from './limits.ts'
import type { Words } from './parser.ts'
import type { ReplyError } from './reply.ts'
import { ScriptOverruns } from './script-overruns.ts'

interface Run {
  readonly tenant: string
  readonly sha: string
  readonly beganAt: number
  readonly usage: NodeJS.CpuUsage
}

export class ScriptTimer {
  readonly #overruns = new ScriptOverruns(() => performance.now())
  /** The run in progress. It is a field, because the watchdog may stop a run without unwinding it. */
  #run: Run | null = null

  /** Returns the refusal, or null if the script may run. `words` are those of EVAL, a variant of it, or SCRIPT LOAD. */
  begin(tenant: string, words: Words): ReplyError | null {
    this.#run = null
    const name = wordOf(words[0])
    const sha = name.startsWith('evalsha') ? wordOf(words[1]) : hash('sha1', words[name === 'script' ? 2 : 1] ?? '')
    const waitMs = this.#overruns.waitMs(tenant, sha)
    if (waitMs > 0)
      return tryAgain(
        `the token "${tenant}" has a rate, and has used up its share of a node's time for scripts that run over ${SCRIPT_RUN_MS} ms; make them shorter, or wait ${Math.ceil(waitMs / 1000)} s; nothing was written`,
      )
    this.#run = { tenant, sha, beganAt: performance.now(), usage: process.threadCpuUsage() }
    return null
  }

  /** Returns the time to charge for the run. */
  end(needsReload: boolean): number {
    if (this.#run === null) return SCRIPT_OVERHEAD_MS
    const { tenant, sha, beganAt, usage } = this.#run
    this.#run = null
    let runMs = performance.now() - beganAt
    // A run is not slow because the process had to wait for a CPU. The CPU time is too coarse for short runs.
    if (runMs > SCRIPT_RUN_MS) {
      const { user, system } = process.threadCpuUsage(usage)
      runMs = Math.min(runMs, (user + system) / 1000)
    }
    if (needsReload) runMs += LUA_RELOAD_MS
    this.#overruns.count(tenant, sha, runMs)
    return SCRIPT_OVERHEAD_MS + runMs
  }
}
