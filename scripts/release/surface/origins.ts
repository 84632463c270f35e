// The requests that a page of another origin may send.

import type { NodeProbe } from './probe.ts'

export const ALLOWED_ORIGIN = 'https://app.example.com'
const KEY = '/v1/kv/probe/from-a-page'

export async function probeOtherOrigin(probe: NodeProbe): Promise<void> {
  const headers = { origin: ALLOWED_ORIGIN }
  const asks = { 'access-control-request-method': 'PUT', 'access-control-request-headers': 'quorate-w' }
  await probe.request('preflight', `OPTIONS ${KEY}`, { headers: { ...headers, ...asks } })
  await probe.request('put from a page', `PUT ${KEY}?ttl=2w1h&w=all`, { headers, json: 1 })
  await probe.request('get from a page', `GET ${KEY}`, { headers })
}
