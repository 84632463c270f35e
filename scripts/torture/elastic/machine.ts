// Measures the machine's CPU utilization and steal time, which are needed to interpret a run's latencies. Other systems
// than Linux report "unknown".

import { readFileSync } from 'node:fs'

export class MachineWatch {
  readonly #from: readonly number[] | null = ticks()

  /** The busy and stolen shares of all CPU time since this object was created. */
  toString(): string {
    const to = ticks()
    if (this.#from === null || to === null) return 'unknown'
    const spent = to.map((each, index) => each - (this.#from?.[index] ?? 0))
    const all = spent.reduce((sum, each) => sum + each, 0)
    // proc_stat(5): user, nice, system, idle, iowait, irq, softirq, steal.
    const [, , , idle = 0, waiting = 0, , , stolen = 0] = spent
    const part = (of: number): string => `${((100 * of) / all).toFixed(0)} %`
    return `busy ${part(all - idle - waiting - stolen)}, stolen ${part(stolen)}`
  }
}

function ticks(): readonly number[] | null {
  try {
    const [, ...fields] = (readFileSync('/proc/stat', 'latin1').split('\n', 1)[0] ?? '').split(/\s+/)
    return fields.slice(0, 8).map(Number)
  } catch {
    return null
  }
}
