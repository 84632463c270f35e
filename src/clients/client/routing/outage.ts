// Tells an outage from the failures that a working cluster has, for the option `failFast`.

import { type Failure, isRecord } from '../operations.ts'

/** The answers with which a 503 describes a replica that is away. */
const ABSENT: readonly unknown[] = ['unreachable', 'failed', 'filling', 'refused:not-serving']

/**
 * Whether another attempt at the same address would fail too, until something is repaired. That does not hold for a
 * quorum that was missed although enough replicas are up, as under contention. Nor does a timeout prove it, because a
 * busy node causes timeouts too.
 */
export function showsOutage({ fault, code, problem: { replicas, required } = {} }: Failure): boolean {
  if (fault !== 'cluster') return fault === 'node' && code !== 'timeout'
  if (code !== 'quorum-not-met' || !Array.isArray(replicas)) return true
  const absent = replicas.filter((replica) => isRecord(replica) && ABSENT.includes(replica['answer'])).length
  return absent > 0 && replicas.length - absent < Number(required)
}
