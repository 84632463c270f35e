// Tells an outage from the failures that a working cluster has, for the option `failFast`.

import { type Failure, isRecord } from '../operations.ts'

/** The answers with which a 503 describes a replica that is away. */
const ABSENT: readonly unknown[] = ['unreachable', 'failed', 'filling', 'refused:not-serving']

/**
 * Whether another attempt at the same address would fail too, until something is repaired. That does not hold for a
 * quorum that was missed although enough replicas are up, as under contention. Nor does a failure of the address itself
 * prove it, because the address may be a load balancer's: `Endpoint.isDown` judges those.
 */
export function showsOutage({ fault, code, problem: { replicas, required } = {} }: Failure): boolean {
  if (fault !== 'cluster') return false
  if (code !== 'quorum-not-met' || !Array.isArray(replicas)) return true
  const absent = replicas.filter((replica) => isRecord(replica) && ABSENT.includes(replica['answer'])).length
  return absent > 0 && replicas.length - absent < Number(required)
}
