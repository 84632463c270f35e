// Helpers for scenarios in an atomic bucket.

import type { IncrementOptions, IncrementOutcome } from '../../../../../src/dynamo/coordinator/operations.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { KEY, nodeOf, Scenario, type ScenarioOptions } from '../scenario.ts'

export const BUCKET = 'kitchen'

export function beginAtomic(options: ScenarioOptions = {}): Promise<Scenario> {
  return Scenario.begin({ ...options, bucket: { conflict: 'atomic', ...options.bucket } })
}

/** Starts an increment by 1 without advancing time. */
export function beginIncrement(through: Host, options: Partial<IncrementOptions> = {}): Promise<IncrementOutcome> {
  return nodeOf(through).coordinator.increment({ bucket: BUCKET, key: KEY, timeoutMs: 4000, by: 1n, ...options })
}

export function increment(
  scenario: Scenario,
  through: Host,
  options: Partial<IncrementOptions> = {},
): Promise<IncrementOutcome> {
  return scenario.cluster.time.runToCompletion(beginIncrement(through, options))
}

/** The requests of these types that all running nodes have sent. */
export function requestsSent({ cluster }: Scenario, ...types: readonly string[]): number {
  const counts = cluster.hosts.flatMap(({ node }) =>
    types.map((type) => node?.components?.links.counters.sent.get(`request.${type}`)?.frames ?? 0),
  )
  return counts.reduce((sum, count) => sum + count, 0)
}
