// Each limit that a cluster's history only fills is reported from four fifths on, and the advice at the limit works.

import { expect, test } from 'vitest'
import { GENERATION_MAX } from '../../../../src/core/bucket-generation.ts'
import { ByteReader, ByteWriter } from '../../../../src/core/bytes.ts'
import { EPOCH_MAX } from '../../../../src/core/causality/actor.ts'
import { ActorEpochs } from '../../../../src/core/membership/actor-epochs.ts'
import { type BucketEntry, REVISION_MAX } from '../../../../src/core/membership/bucket-entries.ts'
import { DEFAULT_BUCKET } from '../../../../src/core/membership/bucket-settings.ts'
import { MemberTable } from '../../../../src/core/membership/member-table.ts'
import { DELETED_NAMES_MAX } from '../../../../src/dynamo/cluster/buckets/bucket-deletion.ts'
import { encodeTableMessage } from '../../../../src/dynamo/cluster/buckets/bucket-messages.ts'
import { MEMBER_TABLE_BYTES_MAX } from '../../../../src/dynamo/cluster/members/table-size.ts'
import { watchHistoryLimits } from '../../../../src/server/node/status/history-limits.ts'
import { healthOf } from '../../../../src/server/node/status/health.ts'
import type { Host } from '../../../../src/simulator/simulated-cluster.ts'
import { nodeOf, Scenario } from './scenario.ts'

const componentsOf = (host: Host) => host.node!.components!
const warningsOf = (host: Host, mayName = true) =>
  healthOf(componentsOf(host), nodeOf(host).status.cluster(), [], () => mayName).warnings
const entry = (generation: number, revision = 0): BucketEntry => ({ settings: DEFAULT_BUCKET, generation, revision })
const begin = () => Scenario.begin({ nodes: 3, limits: { partBytes: 1 << 20 } })

function addDeletedNames(host: Host, length: number): void {
  const table = new Map(Array.from({ length }, (_, at) => [`name ${at}`, entry(1)]))
  componentsOf(host).buckets.mergeMessage(encodeTableMessage(table))
}

test('the status warns from four fifths of the deleted names on, and the log does so once', async () => {
  const { r0 } = await begin()
  const logged: string[] = []
  const check = watchHistoryLimits(componentsOf(r0), (warning) => logged.push(warning))
  addDeletedNames(r0, 7999)
  check()
  expect(warningsOf(r0)).toEqual([])
  componentsOf(r0).buckets.mergeEntry('one more', entry(1))
  check()
  const warnings = warningsOf(r0)
  expect(warnings).toEqual([expect.stringMatching(/8000 of its 10000 names.* reuse/)])
  expect(nodeOf(r0).status.stats()['history']).toContainEqual({ name: 'deleted-bucket-names', used: 8000, max: 10_000 })
  componentsOf(r0).buckets.mergeEntry('two more', entry(1))
  check()
  expect(logged).toEqual(warnings)
})

test('a reused name can be deleted and cleared again, also if the limit was reached while it was in use', async () => {
  const scenario = await begin()
  const { cluster, r0 } = scenario
  const run = async (work: Promise<{ type: string }>) => (await cluster.time.runToCompletion(work)).type
  const node = nodeOf(r0)
  const bucket = 'kitchen'
  expect(await run(node.deleteBucket(bucket))).toBe('deleted')
  expect(await run(node.putBucket(bucket, { conflict: 'lww' }))).toBe('ok')
  await scenario.write(r0, 'old')
  for (const host of cluster.hosts) addDeletedNames(host, DELETED_NAMES_MAX)
  expect(await run(node.deleteBucket('never deleted'))).toBe('deletion-limit')
  expect(await run(node.deleteBucket(bucket))).toBe('deleted')
  expect(await scenario.shows(r0)).toBeNull()
  expect(await run(node.putBucket('name 7', { conflict: 'lww' }))).toBe('ok')
  expect(await run(node.clearBucket('name 7'))).toBe('deleted')
})

test('the warning about generations names its bucket only to those who may know it', async () => {
  const { r0 } = await begin()
  componentsOf(r0).buckets.mergeEntry('scratch', entry(Math.ceil(0.8 * GENERATION_MAX)))
  expect(warningsOf(r0)).toEqual([expect.stringMatching(/^The bucket "scratch" .* generations/)])
  expect(warningsOf(r0, false)).toEqual([expect.stringMatching(/^A bucket has used/)])
})

test('a bucket keeps its keys after its last change of settings, and a deletion starts the count again', async () => {
  const scenario = await begin()
  const { cluster, r0, r1 } = scenario
  const put = (r: number) => cluster.time.runToCompletion(nodeOf(r0).putBucket('kitchen', { r }))
  await scenario.write(r0, 'kept')
  componentsOf(r0).buckets.mergeEntry('kitchen', entry(0, REVISION_MAX - 1))
  expect(await put(1)).toMatchObject({ type: 'ok' })
  expect(warningsOf(r1)).toEqual([expect.stringContaining('changes of settings')])
  const refusal = await put(3)
  expect(await scenario.shows(r1, { r: 3 })).toEqual(['kept'])
  expect(refusal).toHaveProperty('detail', expect.stringContaining('--into'))
  expect(await put(1)).toMatchObject({ type: 'ok' })
  await cluster.time.runToCompletion(nodeOf(r0).deleteBucket('kitchen'))
  expect(await put(3)).toMatchObject({ type: 'ok' })
  expect(warningsOf(r1)).toEqual([])
})

test('a cluster in its last actor epoch warns, and takes writes', async () => {
  const scenario = await begin()
  const { cluster, r0, r1 } = scenario
  const writer = new ByteWriter()
  writer.varint(EPOCH_MAX)
  writer.varint(0)
  const epochs = ActorEpochs.read(new ByteReader(writer.finish()))
  const aged = (table: MemberTable) =>
    new MemberTable(table.clusterId, table.params, table.members, table.transitions, epochs)
  await cluster.time.runToCompletion(componentsOf(r0).membership.update(aged))
  await scenario.until(() => cluster.hosts.every((host) => warningsOf(host).length > 0))
  expect(warningsOf(r1)).toEqual([expect.stringContaining('actor epochs')])
  await scenario.write(r0, 'late')
  expect(await scenario.shows(r1)).toEqual(['late'])
})

test('a full member table refuses new members, but a member can be replaced under its name, or leave', async () => {
  const scenario = await begin()
  const { cluster, r0, r1, r2 } = scenario
  await scenario.write(r0, 'kept', { w: 3 })
  // One long entry stands for thousands of changes.
  const filled = (table: MemberTable) =>
    table.moved(table.transitions.writeOff('x'.repeat(MEMBER_TABLE_BYTES_MAX), { request: 1, state: 'ended' }))
  for (const host of cluster.hosts) await cluster.time.runToCompletion(componentsOf(host).membership.update(filled))
  expect(warningsOf(r1)).toEqual([expect.stringContaining('history of its members')])

  const weight = nodeOf(r0).changeMembers([{ type: 'set', name: r1.name, weight: 2, zone: '' }], true)
  expect(await cluster.time.runToCompletion(weight)).toMatchObject({ type: 'table-full' })

  await scenario.kill(r2)
  cluster.destroy(r2)
  await scenario.restart(r2)
  await scenario.until(() => scenario.records(r2) === 1)

  const newcomer = cluster.add()
  cluster.start(newcomer)
  await scenario.until(() => newcomer.fatal !== null)
  expect(newcomer.fatal).toContain('with its name and an empty directory')
  const leave = nodeOf(r0).changeMembers([{ type: 'leave', name: r1.name }], true)
  expect(await cluster.time.runToCompletion(leave)).toMatchObject({ type: 'ok' })
})
