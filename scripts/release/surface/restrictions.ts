// Probes the buckets that refuse writes: a standby, and one that has reached its quota.

import { until } from '../../harness/waiting.ts'
import { Facts } from './facts.ts'
import type { NodeProbe } from './probe.ts'

const WITHIN_MS = 180_000

export async function probeStandby(probe: NodeProbe): Promise<void> {
  const key = '/v1/kv/standby/key'
  await probe.command('bucket standby conflict=lww standby=true --json')
  const { headers } = await probe.request('read a standby', 'GET /v1/buckets/standby')
  const ofMirror = { body: 'value', headers: { 'quorate-mirror': headers['quorate-standby-epoch'] ?? '' } }
  await probe.request('put to a standby', `PUT ${key}`, { body: 'value' })
  await probe.request('clear a standby', 'POST /v1/buckets/standby/clear')
  await probe.request('put to a standby as a mirror', `PUT ${key}`, ofMirror)
  await probe.command('bucket standby standby=false --json')
  await probe.request('put to a promoted bucket as a mirror', `PUT ${key}`, ofMirror)
}

/** Removes the quota afterwards, because a full bucket is a finding. */
export async function probeQuota(probe: NodeProbe): Promise<void> {
  const keys = '/v1/kv/limited'
  await probe.request('fill a bucket', `PUT ${keys}/large?w=all`, { body: 'x'.repeat(2000) })
  await probe.request('set a quota', 'PUT /v1/buckets/limited', { json: { quotaBytes: '1KiB' } })
  // The answers before the node has measured the bucket depend on timing, so they are no facts.
  const unrecorded = probe.withFacts(new Facts())
  let added = 0
  const isFull = async (): Promise<boolean> =>
    (await unrecorded.request('put', `PUT ${keys}/${added++}`, { body: 'value' })).status === 507
  await until('the bucket refuses new keys', isFull, WITHIN_MS)
  await probe.request('put to a full bucket', `PUT ${keys}/refused`, { body: 'value' })
  const exceeding = { body: 'value', headers: { 'quorate-exceed-quota': 'true' } }
  await probe.request('put beyond a quota', `PUT ${keys}/allowed`, exceeding)
  await probe.request('delete from a full bucket', `DELETE ${keys}/large`)
  await probe.command('bucket limited quotaBytes=none --json')
}
