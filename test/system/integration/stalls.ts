// Tells a test whether a real process has stalled. Nodes and clients rightly take a stalled node for a failed one, and
// then repeat a call or grant a second lease. A test that counts those can therefore judge only work without a stall.

import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout as delay } from 'node:timers/promises'
import { percentileOf, windowOf } from '../../../scripts/harness/statistics.ts'
import type { ProcessMetrics } from '../../../src/support/schemas/status.ts'
import type { TestCluster } from '../../../src/tools/testing/index.ts'

/** The part of `GET /v1/stats` that is used here. */
export interface Stats {
  readonly process: ProcessMetrics
}

const SAMPLE_MS = 10
/** A lease owner is passed over after 500 ms of silence. An idle node can miss 100 ms of a stall between its samples. */
const LEASE_STALL_MS = 300

/** Runs the work, and returns the longest delay of the event loop of this process or of a node meanwhile. */
export async function longestStallMs(
  statsOfNodes: () => Promise<Stats[]>,
  work: () => Promise<unknown>,
): Promise<number> {
  const own = monitorEventLoopDelay({ resolution: SAMPLE_MS })
  own.enable()
  try {
    // The monitor sees a stall only between two samples.
    await delay(2 * SAMPLE_MS)
    const before = await statsOfNodes()
    await work()
    await delay(2 * SAMPLE_MS)
    const ofNodes = (await statsOfNodes()).map(({ process }, at) => {
      const delays = windowOf(before[at]!.process.eventLoopDelaySeconds, process.eventLoopDelaySeconds)
      return delays.count === 0 ? 0 : 1000 * percentileOf(delays, 100)
    })
    return Math.max(own.max / 1e6, ...ofNodes)
  } finally {
    own.disable()
  }
}

/** Runs a check that needs each key to keep its lease owner. Its failure does not count if a stall may have changed one. */
export async function withSteadyLeaseOwners(cluster: TestCluster, check: () => Promise<void>): Promise<void> {
  const running = cluster.nodes.filter((node) => node.running)
  const statsOfNodes = (): Promise<Stats[]> =>
    Promise.all(running.map(async ({ url }) => (await (await fetch(`${url}/v1/stats`)).json()) as Stats))
  let checked = Promise.resolve()
  const stallMs = await longestStallMs(statsOfNodes, () => Promise.allSettled([(checked = check())]))
  if (stallMs < LEASE_STALL_MS) await checked
}
