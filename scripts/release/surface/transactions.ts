// Probes transactions, the checks of readiness, a bucket's size, salvage, and dropping a bucket without absent members.

import { join } from 'node:path'
import { jsonBody } from '../../harness/http-client.ts'
import type { NodeProbe } from './probe.ts'

/** Uses the buckets of `probeModes`. */
export async function probeTransactions(probe: NodeProbe): Promise<void> {
  const run = (name: string, bucket: string, ops: readonly object[], headers = {}) =>
    probe.request(`transaction ${name}`, `POST /v1/transactions/${bucket}?timeout=30s`, jsonBody({ ops }, headers))
  const ops = [
    { op: 'check', key: 'tx-missing', ifNoneMatch: '*' },
    { op: 'put', key: 'tx-a', json: { a: 1 }, ttl: '1h', meta: { owner: 'alice' } },
    { op: 'touch', key: 'tx-a', ttl: '2h' },
    { op: 'get', key: 'tx-a' },
    { op: 'increment', key: 'tx-b', by: 2 },
    { op: 'delete', key: 'tx-b' },
    { op: 'get', key: 'tx-b' },
  ]
  await run('with every operation', 'atomic', ops, { 'idempotency-key': 'tx' })
  await run('that is retried', 'atomic', ops, { 'idempotency-key': 'tx' })
  await run('with a used idempotency key', 'atomic', ops.slice(1), { 'idempotency-key': 'tx' })
  await run('with a stale condition', 'atomic', [{ op: 'delete', key: 'tx-a', ifMatch: '"stale"' }])
  await run('with a malformed operation', 'atomic', [{ op: 'check', key: 'tx-a' }])
  await run('in another mode', 'lww', ops)
  const tooMany = Array.from({ length: 1001 }, (_, index) => ({ op: 'get', key: `tx-${index}` }))
  await run('with too many keys', 'atomic', tooMany)
}

/** Uses the buckets of `probeModes`. */
export async function probeRecovery(probe: NodeProbe, folder: string): Promise<void> {
  const paths = [
    '/readyz?quorum=true',
    '/readyz?complete=true',
    '/v1/redis',
    '/v1/buckets/lww/size',
    '/v1/kv/atomic?values=true&salvage=true',
    '/v1/kv/lww?reverse=true',
  ]
  for (const path of paths) await probe.get(path)
  await probe.request('put beyond the limits', 'PUT /v1/kv/probe/copied?relaxLimits=true&w=all&sloppy=false', {
    body: 'value',
  })
  await probe.request('configure a bucket to drop', 'PUT /v1/buckets/dropped', { json: { conflict: 'lww' } })
  await probe.request('clear without absent members', 'POST /v1/buckets/dropped/clear?withoutAbsent=true')
  const variables = { BACKUP: join(folder, 'salvaged.backup') }
  const lines = [
    'bucket dropped --delete --without-absent --yes --json',
    'backup $BACKUP --bucket atomic --r 1 --json',
    'restore $BACKUP --verify --json',
  ]
  for (const line of lines) await probe.command(line, variables)
}
