import { expect, test } from 'vitest'
import { NO_WRITES } from '../../../src/extensions/atomic/model/lock.ts'
import { encodeRegister } from '../../../src/extensions/atomic/model/register.ts'
import { writtenAt } from '../../../src/core/causality/backdating.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { mergeIntoRecord } from '../../../src/core/causality/record.ts'
import { pruneRecord } from '../../../src/dynamo/replica/pruning.ts'
import { VALUE_FORMATS } from '../../../src/server/node/value-formats.ts'

const dot = { actor: '0000000000000001', counter: 1 }
const clock = DotSet.of(dot)
const LOCK = { attempt: '0'.repeat(24), anchor: 'a', owner: 'n1', lockedAtMs: 1, patienceMs: 1000, writes: NO_WRITES }

function pruned(lock: typeof LOCK | null, stable: DotSet) {
  const content = { contentType: 'text/plain', meta: [], bytes: Buffer.alloc(100) }
  const value = { content, version: 1, writtenAtMs: 1, expiresAtMs: null }
  const bytes = encodeRegister({ revision: 1, value, writers: [], results: null, lock, decisions: [] })
  const version = { dot, timestamp: 1, expiresAtMs: 0, token: null, content: { ...content, bytes } }
  const { record } = mergeIntoRecord(
    undefined,
    DotSet.empty(),
    { versions: [version], seen: clock, tokenTombstones: [] },
    'lww',
  )
  const criteria = { stable, purgeBeforeMs: 1e12, forgetTokensBeforeMs: 0, expiredBeforeMs: Infinity, mayMark: true }
  const { next } = pruneRecord(VALUE_FORMATS, record!, clock, { ...criteria, mode: 'siblings' })
  return next?.versions[0]?.content?.bytes.length === bytes.length ? 'kept' : 'lost'
}

test.each([clock, DotSet.empty()])(
  'a node that does not know the mode of a bucket keeps its locked registers',
  (stable) => {
    expect([pruned(LOCK, stable), pruned(null, stable)]).toEqual(['kept', 'lost'])
  },
)

test('a backdated tombstone waits for the hints from before it was written, however old its timestamp is', () => {
  const tombstone = writtenAt({ dot, timestamp: 1, expiresAtMs: null, token: null, content: null }, 5000)
  const record = { versions: [tombstone], past: DotSet.empty(), span: null, tokenTombstones: [] }
  const criteria = { stable: clock, forgetTokensBeforeMs: 0, expiredBeforeMs: Infinity, mayMark: true }
  const purged = (purgeBeforeMs: number, heldFromMs: number): number =>
    pruneRecord(VALUE_FORMATS, record, clock, { ...criteria, mode: 'lww', purgeBeforeMs, heldFromMs }).purged
  expect([purged(4000, Infinity), purged(9000, 4000), purged(9000, 6000)]).toEqual([0, 0, 1])
})
