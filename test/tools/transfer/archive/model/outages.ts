// The replies of a node that cannot read a bucket. They are those of a cluster in which the bucket's only replica is down,
// and of a node that has too many readers of feeds.

import type { HttpRequest } from '../../../../../src/clients/client/transport/http.ts'
import type { Reply } from './calls.ts'
import type { Outage } from './histories.ts'

export type Outages = ReadonlyMap<string, Outage['reads']>

const CAUSE = 'node-1 is unreachable'

/** Returns undefined if the request reaches the node. */
export function refusalOf(outages: Outages, { path, body }: HttpRequest): Reply | undefined {
  const [, resource, bucket = ''] = /^\/v1\/(\w+)\/?([^/?]*)/.exec(path) ?? []
  const reads = outages.get(decodeURIComponent(bucket))
  if (resource === 'changes' && reads === 'feed')
    return problem(429, 'too-many-watchers', { detail: 'try again later' })
  if ((resource === 'kv' || resource === 'changes') && reads === 'all') {
    const isOfSnapshot = path.includes('snapshot=')
    const detail = `the read needs 1 of 1 primary replicas, and 0 are available: ${CAUSE}`
    return isOfSnapshot
      ? problem(503, 'members-unreachable', { detail: CAUSE, members: ['node-1'] })
      : problem(503, 'quorum-not-met', { detail, operation: 'read', required: 1, acknowledged: 0 })
  }
  if (resource !== 'snapshots' || bucket !== '') return undefined
  const { buckets } = JSON.parse(String(body)) as { buckets: string[] }
  if (buckets.every((name) => outages.get(name) !== 'all')) return undefined
  const detail = `a snapshot needs a majority of the replicas of every key, but ${CAUSE}`
  return problem(503, 'no-snapshot', { detail, obstacle: 'members-unreachable', members: ['node-1'] })
}

function problem(status: number, code: string, fields: object): Reply {
  const body = { type: `urn:quorate:error:${code}`, title: code, status, code, outcome: 'not-applied', ...fields }
  const headers = { 'content-type': 'application/problem+json', 'retry-after': '1' }
  return { ok: true, status, headers, body: Buffer.from(JSON.stringify(body)) }
}
