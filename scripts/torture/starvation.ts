// Detects CPU starvation of a process, from the run-queue wait time in `/proc/<pid>/schedstat`. A starved node really
// is silent, so a peer that reports it as unreachable has not raised a false alarm. On other systems than Linux, no
// process counts as starved.

import { readFileSync } from 'node:fs'

/** A process is starved if it waits `WAITED_MS` for a CPU within this window, which is most of a failure timeout. */
const WINDOW_MS = 2500
const WAITED_MS = 1500
/** How long starvation counts as recent: enough for links to reconnect and all nodes to report it. */
const FOLLOWS_MS = 10_000

interface Sample {
  readonly at: number
  readonly waitedMs: number
}

export class Starvation {
  readonly #samples = new Map<number, Sample[]>()
  readonly #starvedAt = new Map<number, number>()

  /** Takes a sample. Call it several times a second. */
  poll(pid: number): void {
    const now = performance.now()
    const samples = (this.#samples.get(pid) ?? []).filter(({ at }) => now - at <= WINDOW_MS)
    samples.push({ at: now, waitedMs: waitedMsOf(pid) })
    this.#samples.set(pid, samples)
    const first = samples[0]
    const last = samples.at(-1)
    if (first && last && last.waitedMs - first.waitedMs >= WAITED_MS) this.#starvedAt.set(pid, now)
  }

  wasRecent(pid: number): boolean {
    return performance.now() - (this.#starvedAt.get(pid) ?? -Infinity) <= FOLLOWS_MS
  }
}

function waitedMsOf(pid: number): number {
  try {
    return Number(readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')[1]) / 1e6
  } catch {
    return 0
  }
}
