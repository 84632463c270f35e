// What the atomic benchmark asks of a cluster, and the closed loop that measures it.

import { cpuSeconds } from '../quorum/processes.ts'

/** One client, bound to one node, with one request in flight. Each call throws on a wrong response. */
export interface Caller {
  put(key: string, value: Buffer): Promise<void>
  /** Reads linearizably, and checks that the key holds `expected`. */
  get(key: string, expected: Buffer): Promise<void>
}

export interface Store<C extends Caller = Caller> {
  readonly pids: readonly number[]
  /** Spread evenly over the nodes. */
  readonly callers: readonly C[]
}

export interface Rates {
  readonly perSecond: number
  readonly perCpuSecond: number
}

/** `operate` gets the caller, its index, and how many operations it has done in this run. */
export async function measure<C extends Caller>(
  { pids, callers }: Store<C>,
  seconds: number,
  operate: (caller: C, index: number, done: number) => Promise<void>,
): Promise<Rates> {
  const [cpuBefore, startedAt] = [cpuSeconds(pids), performance.now()]
  let operations = 0
  await Promise.all(
    callers.map(async (caller, index) => {
      for (let done = 0; performance.now() < startedAt + seconds * 1000; done++, operations++)
        await operate(caller, index, done)
    }),
  )
  return {
    perSecond: (operations * 1000) / (performance.now() - startedAt),
    perCpuSecond: operations / (cpuSeconds(pids) - cpuBefore),
  }
}
