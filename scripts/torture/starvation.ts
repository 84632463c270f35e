// Whether this machine kept a process from running: then it was silent indeed, and others who say so are right. By the kernel's own account of
// how long the process was ready and had to wait (Linux; elsewhere nobody is ever excused). Decides nothing about nodes.

import { readFileSync } from 'node:fs'

/** Somebody who waits for most of a failure time-out cannot answer within it. */
const WINDOW_MS = 2500
const WAITED_MS = 1500
/** Until all links are up again and everybody says so. */
const FOLLOWS_MS = 10_000

interface Sample {
  readonly at: number
  readonly waitedMs: number
}

export class Starvation {
  readonly #samples = new Map<number, Sample[]>()
  readonly #starvedAt = new Map<number, number>()

  /** To be called several times a second. */
  poll(pid: number): void {
    const now = performance.now()
    const samples = (this.#samples.get(pid) ?? []).filter(({ at }) => now - at <= WINDOW_MS)
    samples.push({ at: now, waitedMs: waitedMsOf(pid) })
    this.#samples.set(pid, samples)
    const [first, last] = [samples[0], samples.at(-1)]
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
