// Field-by-field grammars for member tables, formation views, gossip, bucket settings and anti-entropy digest entries.

import * as fc from 'fast-check'
import { encodeTable } from '../../../src/dynamo/cluster/members/table-encoding.ts'
import { DEFAULT_BUCKET } from '../../../src/core/membership/bucket-settings.ts'
import { MemberTable } from '../../../src/core/membership/member-table.ts'
import { type Draft, leb } from '../input-builder.ts'

const name = fc.constantFrom('a', 'node-0', 'node-1', 'Z.9_x', 'n'.repeat(63))
const digests = fc.uint8Array({ minLength: 8, maxLength: 8 })
const address = fc.constantFrom('127.0.0.1:7481', 'host.example:1', '[::1]:7481')
const weight = fc.constantFrom(1, 2)
const zone = fc.constantFrom('', 'a', 'b')
const members = fc
  .uniqueArray(fc.record({ name, storage: fc.uuid(), peerAddress: address, clientAddress: address, weight, zone }), {
    selector: (member) => member.name,
    minLength: 1,
    maxLength: 5,
  })
  .map((list) => list.sort((a, b) => (a.name < b.name ? -1 : 1)))

/** Uses the production encoder, and treats each of its bytes as a field. */
export const tableGrammar: fc.Arbitrary<Draft> = fc
  .record({
    members,
    formed: fc.boolean(),
    clusterId: fc.uuid(),
    clusterName: fc.constantFrom('test', '', 'ключ'),
    partitions: fc.constantFrom(1024, 1024, 64, 1, 8, 1000),
    defaults: fc.constantFrom('', '{}', JSON.stringify(DEFAULT_BUCKET)),
  })
  .map(({ members: candidates, formed, clusterId, ...params }): Draft => {
    const bytes = formed
      ? encodeTable({ type: 'formed', table: MemberTable.formed(clusterId, params, candidates) })
      : encodeTable({ type: 'formation', view: { ...params, expect: candidates.length, candidates } })
    return (builder) => bytes.forEach((byte) => builder.u8(byte))
  })

/**
 * Generates rumors only. The news that gossip can also carry is an encoded member table, which `tableGrammar` covers.
 */
export const gossipGrammar: fc.Arbitrary<Draft> = fc
  .array(
    fc.record({ name, liveness: fc.nat(3), incarnation: fc.nat(), confirmers: fc.array(name, { maxLength: 4 }) }),
    {
      maxLength: 5,
    },
  )
  .map((rumors): Draft => (builder) => {
    builder.varint(rumors.length)
    for (const rumor of rumors) {
      builder.text(rumor.name)
      builder.u8(rumor.liveness)
      builder.varint(rumor.incarnation)
      builder.varint(rumor.confirmers.length)
      for (const accuser of rumor.confirmers) builder.text(accuser)
    }
  })

const setting = fc.oneof(
  fc.constantFrom<unknown>(1, 3, 15, 16, 0, -1, 1e308, 0.5, null, true, 'one', 'all', 'lww', 'durable', [], {}),
  fc.jsonValue({ maxDepth: 2 }),
)
const settingsText = fc.oneof(
  { weight: 12, arbitrary: fc.constant(JSON.stringify(DEFAULT_BUCKET)) },
  {
    weight: 4,
    arbitrary: fc
      .tuple(fc.constantFrom(...Object.keys(DEFAULT_BUCKET), '__proto__', 'constructor', 'x'), setting)
      .map(([key, value]) => {
        const honest = JSON.stringify(DEFAULT_BUCKET)
        // Append the field as text, because assigning to `__proto__` would set the prototype.
        return `${honest.slice(0, -1)},${JSON.stringify(key)}:${JSON.stringify(value)}}`
      }),
  },
  { weight: 1, arbitrary: fc.constantFrom('null', '[]', '"text"', '1', '', '{', `${'['.repeat(5000)}`) },
  { weight: 1, arbitrary: fc.json() },
)

export const bucketsGrammar: fc.Arbitrary<Draft> = fc
  .array(fc.tuple(fc.oneof(fc.constantFrom('a', '', '__proto__'), fc.string()), fc.nat(9), settingsText), {
    maxLength: 4,
  })
  .map((buckets): Draft => (builder) => {
    builder.varint(buckets.length)
    for (const [bucket, revision, text] of buckets) {
      builder.text(bucket)
      const bytes = Buffer.from(text)
      builder.varint(1 + leb(bytes.length).length + bytes.length)
      builder.varint(revision)
      builder.bytes(bytes)
    }
  })

export const entriesGrammar: fc.Arbitrary<Draft> = fc
  .array(fc.tuple(fc.oneof(fc.integer({ min: 1, max: 300 }), fc.maxSafeNat()), digests), { maxLength: 8 })
  .map((entries): Draft => (builder) => {
    builder.varint(entries.length)
    for (const [gap, digest] of entries) {
      builder.varint(gap)
      builder.raw(digest)
    }
  })
