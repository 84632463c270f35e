// Probes fenced writes, conditions on a bucket, and parameters that have no effect.

import type { NodeProbe } from './probe.ts'

const HOUR_MS = 3_600_000

/** Uses the buckets of `probeModes`. */
export async function probeFencedWrites(probe: NodeProbe): Promise<void> {
  const { headers } = await probe.request('ask whether writes can be fenced', 'GET /v1/buckets/lww')
  const nowMs = Number(headers['quorate-fences'])
  const hedgeGeneration = Number(headers['quorate-generation'])
  for (const [name, afterMs, untilMs] of [
    ['a first attempt', 0, nowMs + HOUR_MS],
    ['a retry', nowMs - HOUR_MS, nowMs + HOUR_MS],
    ['a late attempt', 0, nowMs - HOUR_MS],
    ['an early retry', nowMs + HOUR_MS, nowMs + 2 * HOUR_MS],
  ] as const) {
    const fence = `${afterMs}.${untilMs}.0123456789abcdef`
    const fenced = { 'quorate-fence': fence, 'quorate-hedge-generation': String(hedgeGeneration) }
    await probe.request(`fence ${name} to put`, 'PUT /v1/kv/lww/fenced', { body: 'value', headers: fenced })
    await probe.request(`fence ${name} to delete`, 'DELETE /v1/kv/lww/fenced', { headers: fenced })
    const ops = [{ op: 'put', bucket: 'lww', key: 'fenced', text: 'value', fence, hedgeGeneration }]
    await probe.request(`fence ${name}, in a batch`, 'POST /v1/batch', { json: { ops } })
  }
}

/** Uses the buckets of `probeModes`. */
export async function probeConditionsAndParameters(probe: NodeProbe): Promise<void> {
  const bucket = 'GET /v1/buckets/lww'
  const { etag = '' } = (await probe.request('read the tag of a bucket', bucket)).headers
  await probe.request('read an unchanged bucket', bucket, { headers: { 'if-none-match': etag } })
  await probe.request('read a bucket that has another tag', bucket, { headers: { 'if-match': '"other"' } })
  await probe.request('put with an unknown parameter', 'PUT /v1/kv/lww/ignored?colour=red', { json: 1 })
  await probe.request('get with a quorum in other words', 'GET /v1/kv/lww/ignored?consistent')
}
