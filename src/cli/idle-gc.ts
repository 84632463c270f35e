// Returns memory to the operating system after a burst of work, which V8 does by itself only under memory pressure.
// When the process has used little CPU for a while, a full garbage collection is forced. There is at most one per
// burst, so a mostly idle process is left alone.

import { collectGarbage } from './engine-flags.ts'

/** The interval at which CPU usage is polled. */
const WATCH_MS = 1000
/** The process is idle if it used at most this fraction of a core since the last poll. */
const QUIET_SHARE = 0.1
/**
 * Consecutive idle polls before a collection. The wait is long because a full collection with no request in progress
 * also frees objects that optimized code depends on, so the node is slow for some seconds when work resumes.
 */
const QUIET_POLLS = 15
/** The CPU time, summed over busy polls, after which a collection is worthwhile. */
const WORK_MS_MIN = 2000

export function collectGarbageWhenIdle(): { stop(): void } {
  let last = process.cpuUsage()
  let workMs = 0
  let quietPolls = 0
  const timer = setInterval(() => {
    const now = process.cpuUsage()
    const usedMs = (now.user - last.user + now.system - last.system) / 1000
    last = now
    const isQuiet = usedMs <= QUIET_SHARE * WATCH_MS
    quietPolls = isQuiet ? quietPolls + 1 : 0
    if (!isQuiet) workMs += usedMs
    else if (quietPolls >= QUIET_POLLS && workMs >= WORK_MS_MIN) {
      workMs = 0
      collectGarbage()
      last = process.cpuUsage()
    }
  }, WATCH_MS)
  timer.unref()
  return { stop: () => clearInterval(timer) }
}
