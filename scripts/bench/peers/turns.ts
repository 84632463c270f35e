// Lets the rows take turns while keeping their JITs warm. A node that is idle for 15 s runs a full garbage collection
// (src/cli/idle-gc.ts), after which it is slow for many seconds, while etcd and Redis lose nothing by waiting. So the
// warm-up is interleaved too, and a Node row that has waited long gets a burst of reads between two measured runs.

import type { Setup } from './quorate.ts'
import type { Row } from './rows.ts'
import { type Operation, OPERATIONS, type Rate, Workload } from './workload.ts'

/** V8 optimizes a function by the number of its calls, so the warm-up is counted in operations. This is one turn. */
const WARM_UP_TURN_OPERATIONS = 5000
/** etcd and Redis have no JIT, and get this share of the warm-up. */
const NATIVE_WARM_UP_SHARE = 0.1
const IDLE_SECONDS_MAX = 11
/** Long enough for every node to count the second as busy. */
const BURST_SECONDS = 0.7

interface Entry {
  readonly row: Row
  readonly workload: Workload
  readonly rounds: Record<Operation, Rate[]>
  idleSinceMs: number
}

export class Turns {
  readonly #entries: Entry[] = []

  /** Starts a row's servers and loads its keys. Returns the lists to which each round adds the row's rates. */
  async add(row: Row, setup: Setup): Promise<Entry['rounds']> {
    const workload = await naming(
      row,
      row.start(setup).then((store) => Workload.load(store)),
    )
    const rounds = { get: [], put: [] }
    this.#entries.push({ row, workload, rounds, idleSinceMs: performance.now() })
    return rounds
  }

  /** Runs this many operations of each kind on every row. */
  async warmUp(operations: number): Promise<void> {
    for (let left = operations; left > 0; left -= WARM_UP_TURN_OPERATIONS) {
      for (const operation of OPERATIONS) {
        for (const entry of this.#entries) {
          const count = Math.min(left, WARM_UP_TURN_OPERATIONS) * (entry.row.program ? NATIVE_WARM_UP_SHARE : 1)
          await turnOf(entry, entry.workload.repeat(operation, count))
        }
      }
    }
  }

  async round(seconds: number, onRun: (row: Row, operation: Operation, rate: Rate) => void): Promise<void> {
    for (const operation of OPERATIONS) {
      for (const entry of this.#entries) {
        for (const other of this.#entries) {
          const idleSeconds = (performance.now() - other.idleSinceMs) / 1000
          if (other !== entry && !other.row.program && idleSeconds + seconds > IDLE_SECONDS_MAX)
            await turnOf(other, other.workload.run('get', BURST_SECONDS))
        }
        const rate = await turnOf(entry, entry.workload.run(operation, seconds))
        entry.rounds[operation].push(rate)
        onRun(entry.row, operation, rate)
      }
    }
  }
}

async function turnOf<T>(entry: Entry, work: Promise<T>): Promise<T> {
  const result = await naming(entry.row, work)
  entry.idleSinceMs = performance.now()
  return result
}

/** Puts the row's name in front of an error's message. */
function naming<T>({ name }: Row, work: Promise<T>): Promise<T> {
  return work.catch((error: unknown) => {
    throw new Error(`${name}: ${error instanceof Error ? error.message : String(error)}`, { cause: error })
  })
}
