// The locks that transactions leave in a fixture from feature level 3 on. One transaction has locked its keys and made
// no decision. The other has committed, but some of its writes exist only in the lock of its anchor. A later build must
// undo the first and complete the second. `lock-keeper.ts` stops them at those points, and goes by the keys' names.

import type { Cluster } from '../harness/cluster.ts'
import { jsonBody, kvPath } from '../harness/http-client.ts'
import type { Send } from './mode-samples.ts'

export const LOCKED = 'locked'
export const LOCKED_SETTINGS = { conflict: 'atomic' }
/** The Node.js flags of a node that keeps the locks. */
export const KEEP_LOCKS: readonly string[] = [
  '--import',
  new URL(`lock-keeper.ts?bucket=${LOCKED}`, import.meta.url).href,
]

/** A key of an unfinished transaction, and its text once that has been resolved. Null stands for no value. */
export interface LockedKey {
  readonly path: string
  readonly text: string | null
}

/** `before` and `after` are the key's text around the transaction. */
const SAMPLES = [
  { name: 'anchor', op: { op: 'put', text: 'after' }, before: 'before', after: 'after' },
  { name: 'held-checked', op: { op: 'check', ifMatch: '*' }, before: 'before', after: 'before' },
  { name: 'held-created', op: { op: 'put', text: 'after' }, before: null, after: 'after' },
  { name: 'held-deleted', op: { op: 'delete' }, before: 'before', after: null },
  { name: 'held-incremented', op: { op: 'increment', by: 2 }, before: '40', after: '42' },
  { name: 'held-overwritten', op: { op: 'put', text: 'after' }, before: 'before', after: 'after' },
  { name: 'held-touched', op: { op: 'touch', ttl: 'none' }, before: 'before', after: 'before' },
  { name: 'released', op: { op: 'put', text: 'after' }, before: 'before', after: 'after' },
] as const

/** Only a snapshot can read or list the bucket afterwards, so take the backup of all buckets first. */
export async function writeLockSamples(cluster: Cluster, send: Send): Promise<LockedKey[]> {
  const keys: LockedKey[] = []
  for (const state of ['decided', 'undecided']) {
    const isDecided = state === 'decided'
    for (const { name, before, after } of SAMPLES) {
      const path = kvPath(LOCKED, `${state}/${name}`)
      // This TTL has passed by the time the directory is reopened, so only the touch in the lock keeps the key alive.
      const expiry = isDecided && name === 'held-touched' ? { 'quorate-ttl': '30m' } : {}
      if (before !== null) await send('PUT', path, { body: before, headers: expiry })
      keys.push({ path, text: isDecided ? after : before })
    }
    const ops = SAMPLES.map(({ name, op }) => ({ ...op, key: `${state}/${name}` }))
    const path = `/v1/transactions/${LOCKED}?timeout=30s`
    const { status, body } = await cluster.http.call(cluster.node(0).url, 'POST', path, jsonBody({ ops }))
    if (status !== (isDecided ? 200 : 503)) throw new Error(`the ${state} transaction got ${status} ${body.toString()}`)
  }
  return keys
}
