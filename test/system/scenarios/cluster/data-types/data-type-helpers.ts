// Helpers for scenarios in a counter, set or map bucket.

import type { Version } from '../../../../../src/core/causality/version.ts'
import { partitionId } from '../../../../../src/core/ring/partition.ts'
import type { DeleteOutcome, UpdateOptions, UpdateOutcome } from '../../../../../src/dynamo/coordinator/operations.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET } from '../atomic/atomic-helpers.ts'
import { KEY, nodeOf, type Scenario } from '../scenario.ts'

export async function valueOf(scenario: Scenario, through: Host, r?: 'one' | 'all'): Promise<unknown> {
  const [json] = (await scenario.shows(through, r && { r })) ?? []
  return json && (JSON.parse(json) as { value: unknown }).value
}

/** The versions of the key in the host's own record. */
export async function versionsAt(host: Host): Promise<readonly Version[]> {
  const { partition } = nodeOf(host).status.place(BUCKET, KEY)
  const name = { partition: partitionId(partition, 3), bucket: BUCKET, key: KEY }
  const { keyState } = await host.node!.components!.replica.localRead(name, false)
  return keyState?.versions ?? []
}

export function update(scenario: Scenario, through: Host, options: Partial<UpdateOptions>): Promise<UpdateOutcome> {
  const asked = { bucket: BUCKET, key: KEY, timeoutMs: 4000, remove: [], ...options }
  return scenario.cluster.time.runToCompletion(nodeOf(through).coordinator.update(asked))
}

export function deleteIfMatch(scenario: Scenario, through: Host, etag: string): Promise<DeleteOutcome> {
  const asked = { bucket: BUCKET, key: KEY, timeoutMs: 4000, precondition: { type: 'match', etags: [etag] } } as const
  return scenario.cluster.time.runToCompletion(nodeOf(through).coordinator.delete(asked))
}

export async function heal(scenario: Scenario): Promise<void> {
  await scenario.reunite()
  await scenario.untilNoHints()
}
