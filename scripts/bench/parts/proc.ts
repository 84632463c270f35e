// Reads a process's resident memory and CPU time from /proc, and waits for the process to become idle.

import { readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { median } from './metrics.ts'

/** USER_HZ, which is 100 on every Linux platform that Node.js supports. */
const TICKS_PER_SECOND = 100

/** The total user and system CPU time of these processes, over all their threads and the children that have exited. */
export function cpuSeconds(pids: readonly number[]): number {
  let ticks = 0
  for (const pid of pids) {
    // The command name may contain spaces and parentheses, so count fields from its end. utime is field 14 in proc(5).
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    for (const field of fields.slice(11, 15)) ticks += Number(field)
  }
  return ticks / TICKS_PER_SECOND
}

export interface Resident {
  /** VmRSS. */
  readonly rss: number
  /** The proportional set size, which divides shared pages among the processes that use them. */
  readonly pss: number
  readonly anonymous: number
}

export function residentOf(pid: number): Resident {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  const rollup = readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8')
  return {
    rss: kibibytes(status, 'VmRSS') * 1024,
    pss: kibibytes(rollup, 'Pss') * 1024,
    anonymous: kibibytes(status, 'RssAnon') * 1024,
  }
}

/** Parses a line of the form `Name:   123 kB`. */
export function kibibytes(text: string, name: string): number {
  const found = new RegExp(`^${name}:\\s+(\\d+) kB$`, 'm').exec(text)
  if (found === null) throw new Error(`/proc has no ${name} field`)
  return Number(found[1])
}

export interface Rest extends Resident {
  /** False if the process did not become idle in time. */
  readonly isQuiet: boolean
  readonly waitedSeconds: number
}

/** The sampling window, which must be longer than the ten-second interval of a node's background tasks. */
const QUIET_SECONDS = 12
/** The minimum wait, in which V8 may shrink the heap of an idle process. */
const SETTLED_SECONDS = 30
const CPU_SHARE_MAX = 0.1
const RSS_CHANGE_MAX = 0.005
const RSS_CHANGE_BYTES = 1 << 20

/** Samples once a second until a whole window shows low CPU use and stable memory. Returns the window's medians. */
export async function atRest(
  pid: number,
  withinSeconds: number,
  onSample: () => Promise<void> | void = () => {},
): Promise<Rest> {
  const from = performance.now()
  const samples: (Resident & { readonly cpu: number })[] = []
  let [cpuBefore, at] = [cpuSeconds([pid]), performance.now()]
  for (;;) {
    await delay(1000)
    const [cpu, now] = [cpuSeconds([pid]), performance.now()]
    samples.push({ ...residentOf(pid), cpu: ((cpu - cpuBefore) * 1000) / (now - at) })
    ;[cpuBefore, at] = [cpu, now]
    if (samples.length > QUIET_SECONDS) samples.shift()
    await onSample()
    const waitedSeconds = (performance.now() - from) / 1000
    const isQuiet = waitedSeconds >= SETTLED_SECONDS && samples.length === QUIET_SECONDS && isAtRest(samples)
    if (!isQuiet && waitedSeconds < withinSeconds) continue
    const of = (name: keyof Resident): number => median(samples.map((sample) => sample[name]))
    return { isQuiet, waitedSeconds, rss: of('rss'), pss: of('pss'), anonymous: of('anonymous') }
  }
}

export function isAtRest(samples: readonly { readonly rss: number; readonly cpu: number }[]): boolean {
  const rss = samples.map((sample) => sample.rss)
  const [least, greatest] = [Math.min(...rss), Math.max(...rss)]
  const cpu = samples.reduce((sum, sample) => sum + sample.cpu, 0) / samples.length
  return cpu <= CPU_SHARE_MAX && greatest - least <= Math.max(RSS_CHANGE_BYTES, greatest * RSS_CHANGE_MAX)
}
