// Reads a process's CPU time, system calls, resident memory and file descriptors from /proc.

import { existsSync, readdirSync, readFileSync } from 'node:fs'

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

/**
 * The CPU time of these processes' live threads, which the scheduler counts in nanoseconds. `cpuSeconds` has steps of
 * 10 ms, which are too coarse for a fraction of a second.
 */
export function threadCpuSeconds(pids: readonly number[]): number {
  let nanoseconds = 0
  for (const pid of pids) {
    for (const thread of readdirSync(`/proc/${pid}/task`)) {
      try {
        nanoseconds += Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'latin1'), 10)
      } catch (error) {
        // A thread may exit after it was listed.
        if (existsSync(`/proc/${pid}/task/${thread}`)) throw error
      }
    }
  }
  return nanoseconds / 1e9
}

/** How many system calls of these processes have written to a socket or a file. */
export function writeCalls(pids: readonly number[]): number {
  const callsOf = (pid: number): number =>
    Number(/^syscw: (\d+)$/m.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))?.[1])
  return pids.reduce((sum, pid) => sum + callsOf(pid), 0)
}

export function residentBytes(pid: number): number {
  return statusBytes(pid, 'VmRSS')
}

/** The most resident memory that the process has ever had. */
export function peakResidentBytes(pid: number): number {
  return statusBytes(pid, 'VmHWM')
}

export function openDescriptors(pid: number): number {
  return readdirSync(`/proc/${pid}/fd`).length
}

function statusBytes(pid: number, field: string): number {
  const found = new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(readFileSync(`/proc/${pid}/status`, 'utf8'))
  if (found === null) throw new Error(`/proc has no resident size for process ${pid}`)
  return Number(found[1]) * 1024
}
