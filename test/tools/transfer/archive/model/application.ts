// Turns the writes of a history into requests. A write is skipped if its bucket is absent, or in a mode that lacks it.

import { commonPrefixOf, RECORD_PREFIX } from '../../../../../src/support/prefix-scope.ts'
import { configure, keyUrl, send } from '../../../../system/integration/stored-values.ts'
import {
  type ApplicationWrite,
  type BucketWrite,
  DAY_MS,
  type KeyWrite,
  type PutAll,
  SECOND_MS,
  type Transfer,
} from './histories.ts'
import { amountOf, type Mode, type State, valuesOf, type Write } from './model.ts'

const MODES_OF: Record<Exclude<KeyWrite['type'], 'delete'>, readonly Mode[]> = {
  put: ['siblings', 'lww', 'atomic'],
  'add-sibling': ['siblings', 'lww'],
  touch: ['lww', 'atomic'],
  increment: ['counter'],
  add: ['set', 'map'],
  remove: ['set', 'map'],
}
const SIBLINGS_MAX = 3
const JSON_BODY = { 'content-type': 'application/json' }

/** Returns what it has written. */
export async function apply(url: string, state: State, write: ApplicationWrite): Promise<Write['targets']> {
  if ('key' in write) return await writeKey(url, state, write)
  if (write.type === 'put-all') return await putAll(url, write)
  return await (write.type === 'transfer' ? transfer(url, state, write) : writeBucket(url, state, write))
}

/** Commands begin at whole seconds and values expire between those, so that only a wait ends one during a command. */
function expiryOf(livesMs: number): string {
  return new Date((Math.floor(Date.now() / livesMs) + 1) * livesMs + 0.9 * SECOND_MS).toISOString()
}

async function writeKey(url: string, state: State, write: KeyWrite): Promise<Write['targets']> {
  const { bucket, key, livesMs } = write
  const mode = state.get(bucket)?.settings.conflict
  const held = valuesOf(state, write, Date.now())
  if (mode === undefined || (write.type !== 'delete' && !MODES_OF[write.type].includes(mode))) return []
  if (held.length === 0 && ['delete', 'touch', 'remove'].includes(write.type)) return []
  const path = keyUrl(url, bucket, key)
  const expiry = livesMs === null ? { 'quorate-ttl': 'none' } : { 'quorate-expires': expiryOf(livesMs) }
  const post = (action: string, json: object) =>
    send('POST', `${path}/${action}`, JSON.stringify(json), { ...expiry, ...JSON_BODY })
  switch (write.type) {
    case 'put':
    case 'add-sibling': {
      const replaces = write.type === 'put' || held.length >= SIBLINGS_MAX
      await send('PUT', path, String(write.value), { ...expiry, ...(replaces && { 'quorate-context': 'latest' }) })
      break
    }
    case 'delete':
      await send('DELETE', path)
      break
    case 'touch':
      await send('POST', `${path}/touch`, undefined, expiry)
      break
    case 'increment':
      await post('increment', { by: write.value })
      break
    case 'add':
      await post('update', mode === 'set' ? { add: [write.element] } : { set: { [write.element]: write.value } })
      break
    case 'remove':
      await post('update', { remove: [write.element] })
  }
  return [{ bucket, key, isTouch: write.type === 'touch' }]
}

async function transfer(url: string, state: State, write: Transfer): Promise<Write['targets']> {
  const { bucket, accounts, amount, hasIdempotencyKey } = write
  if (state.get(bucket)?.settings.conflict !== 'atomic') return []
  const [from = '', to = ''] = accounts
  const balanceOf = (key: string): number => amountOf(valuesOf(state, { bucket, key }, Date.now()))
  const moved = amount === 'all' ? balanceOf(from) : amount
  const put = (key: string, json: unknown) => ({ op: 'put', key, json, ttl: 'none' })
  // The record has the form that the client gives it.
  const record = { result: '', prefix: commonPrefixOf(accounts) }
  const recordKey = `${RECORD_PREFIX}${Date.now() % DAY_MS}`
  const ops = [
    amount === 'all' ? { op: 'delete', key: from } : put(from, balanceOf(from) - moved),
    put(to, balanceOf(to) + moved),
    ...(hasIdempotencyKey ? [{ op: 'put', key: recordKey, json: record, expiresAt: expiryOf(DAY_MS) }] : []),
  ]
  await send('POST', `${url}/v1/transactions/${bucket}`, JSON.stringify({ ops }), JSON_BODY)
  return ops.map(({ key }) => ({ bucket, key }))
}

async function putAll(url: string, { bucket, keys, value }: PutAll): Promise<Write['targets']> {
  const ops = keys.map((key) => ({ op: 'put', key, json: value }))
  await send('POST', `${url}/v1/transactions/${bucket}`, JSON.stringify({ ops }), JSON_BODY)
  return keys.map((key) => ({ bucket, key }))
}

async function writeBucket(url: string, state: State, write: BucketWrite): Promise<Write['targets']> {
  const { bucket } = write
  const path = `${url}/v1/buckets/${bucket}`
  if (state.has(bucket)) await (write.type === 'clear-bucket' ? send('POST', `${path}/clear`) : send('DELETE', path))
  if (write.type === 'create-bucket') await configure(url, bucket, write.settings)
  return state.has(bucket) || write.type === 'create-bucket' ? [{ bucket }] : []
}
