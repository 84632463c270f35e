// Messages that are well-formed but make no sense must not reach an assertion, which would stop the node. Virtual time
// fails a test on any bug, even one that the node catches.

import { expect, test, vi } from 'vitest'
import { MalformedBytes } from '../../../src/core/bytes.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { encodeDotSet } from '../../../src/core/causality/dot-set-bytes.ts'
import { encodeKeyState } from '../../../src/core/causality/key-state.ts'
import { EMPTY_RECORD } from '../../../src/core/causality/record.ts'
import { splitRecord } from '../../../src/core/causality/record-encoding.ts'
import { NO_FILE, ReferencedContent } from '../../../src/core/causality/value-ref.ts'
import { MemberTable } from '../../../src/core/membership/member-table.ts'
import { Transitions } from '../../../src/core/membership/transitions.ts'
import { partitionId } from '../../../src/core/ring/partition.ts'
import { packPartitions } from '../../../src/dynamo/repair/sync-digests.ts'
import { SyncService } from '../../../src/dynamo/repair/sync-service.ts'
import { KEY, Scenario } from '../../system/scenarios/cluster/scenario.ts'

const NO_SUCH_PARTITIONS = [partitionId(0, 0), partitionId(8, 3), 2 ** 32 - 1]
const DOT = { actor: '7f'.repeat(8), counter: 1 }
const VERSION = { dot: DOT, timestamp: 1, expiresAtMs: null, token: null }

function addressIn({ r0 }: Scenario) {
  const { ring, membersDigest, settingsOf } = r0.node!.components!.clusterView()
  const partition = ring.partitionIdOf('kitchen', KEY, 3)
  return { bucket: 'kitchen', key: KEY, partition, membersDigest, settingsVersion: settingsOf('kitchen').version }
}

async function ask({ cluster, r0, r1 }: Scenario, request: object): Promise<unknown> {
  const asked = r0.node!.components!.links.request(r1.name, request, { budgetMs: 500 })
  return (await cluster.time.runToCompletion(asked)).reply
}

test.each(NO_SUCH_PARTITIONS)('requests for partition %i, which does not exist, are refused', async (partition) => {
  const s = await Scenario.begin({ nodes: 3, bucket: { durability: 'memory', changesSeconds: 60 } })
  // A replica that resyncs after a crash looks up the partitions of a listing.
  await s.kill(s.r1, s.r2)
  await s.restart(s.r1)
  const address = { ...addressIn(s), partition }
  const { syncDigest } = s.r0.node!.components!.membership.table!
  const sync = { clock: encodeDotSet(DotSet.empty()), bootstrapping: false, syncId: '', cursor: null, leaves: null }
  const listing = { prefix: '', after: null, limit: 10 }
  for (const request of [
    { type: 'tree', level: 0, nodes: [0] },
    { type: 'exchange', ...sync, bytesMax: 1000, syncDigest },
    { type: 'scan', ...listing, partitions: [partition] },
    { type: 'read', expectDigest: null, mustInclude: null, fallback: false },
    { type: 'prepare', purpose: 'read', ballot: 0, known: 0 },
  ])
    expect(await ask(s, { ...address, ...request }), request.type).toMatchObject({ type: 'refused' })
  const changes = { type: 'changes', ...address, ...listing, positions: [{ partition, seen: null, after: 'a' }] }
  expect(await ask(s, changes)).toMatchObject({ unavailable: [partition] })
})

test.each(NO_SUCH_PARTITIONS)('a node serves on after a peer says that partition %i differs', async (partition) => {
  const s = await Scenario.begin({ nodes: 3 })
  await s.write(s.r0, 'tea')
  const reply = { type: 'compare', equal: false, differing: packPartitions([partition]) } as const
  const compare = vi.spyOn(SyncService.prototype, 'compare').mockResolvedValue(reply)
  await s.until(() => compare.mock.calls.length > 12)
  expect(await s.shows(s.r0)).toEqual(['tea'])
})

test('an acceptor refuses a key whose register a peer has sent as a lost value', async () => {
  const s = await Scenario.begin({ nodes: 3, bucket: { conflict: 'atomic', sloppy: false } })
  await s.untilFull(s.r0, s.r1, s.r2)
  const content = new ReferencedContent('text/plain', [], { file: NO_FILE, offset: 0, length: 7, checksum: 9 })
  const keyState = { versions: [{ ...VERSION, content }], seen: DotSet.of(DOT), tokenTombstones: [] }
  s.r1.node!.components!.replica.sync.merge(addressIn(s), keyState, undefined, 'lww')
  const prepare = { type: 'prepare', ...addressIn(s), purpose: 'read', ballot: 0, known: 0 }
  expect(await ask(s, prepare)).toMatchObject({ type: 'refused' })
})

test('a replica merges into a stored record whose dot its clock lacks', async () => {
  const s = await Scenario.begin({ nodes: 3 })
  const { partition, bucket, key } = addressIn(s)
  const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from('tea') }
  const record = splitRecord({ ...EMPTY_RECORD, versions: [{ ...VERSION, content }] })
  s.r1.node!.components!.storage.putRecord(partition, bucket, key, record, [])
  const dot = { ...DOT, counter: 5 }
  const keyState = encodeKeyState({
    versions: [{ ...VERSION, dot, content }],
    seen: DotSet.of(dot),
    tokenTombstones: [],
  })
  s.r1.node!.components!.indexes.forget(partition)
  const write = { type: 'write', ...addressIn(s), intent: 'repair', keyState, hintFor: null, durable: false }
  expect(await ask(s, write)).toMatchObject({ outcome: 'stored' })
})

test('a member table that lists an initial member twice is malformed', async () => {
  const s = await Scenario.begin({ nodes: 3 })
  const { clusterId, params, members, transitions } = s.r0.node!.components!.membership.table!
  const { ringMembers } = transitions.next
  const twice = Transitions.formed({ ringMembers: [ringMembers[0], ...ringMembers] })
  expect(() => MemberTable.decode(new MemberTable(clusterId, params, members, twice).encode())).toThrow(MalformedBytes)
})
