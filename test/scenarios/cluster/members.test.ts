// Members come and go while clients write and read, and nobody notices.

import { expect, test, vi } from 'vitest'
import type { CausalContext } from '../../../src/core/causality/context-token.ts'
import { MemberTable } from '../../../src/core/membership/member-table.ts'
import type { Change } from '../../../src/core/membership/changes.ts'
import type { Transitions } from '../../../src/core/membership/transitions.ts'
import type { MembersOutcome } from '../../../src/node/api.ts'
import { DEFAULT_TIMINGS } from '../../../src/node/options.ts'
import { type Host, SimulatedCluster } from '../../../src/simulator/simulated-cluster.ts'
import { nodeOf, Story } from './story.ts'

const holdersOf = (story: Story): string[] => [...(story.cluster.hosts[0]!.node?.rooms?.directory().ring.members ?? [])]

const changeAt = (host: Host): Transitions | undefined => host.node?.rooms?.membership.table?.transitions

test('a fourth node joins three, and takes over its share', async () => {
  const story = await Story.begin({ nodes: 3 })
  const { cluster, r0, r1 } = story
  for (let i = 0; i < 50; i++) await story.write(r0, `value ${i}`, {}, `key ${i}`)
  const fourth = cluster.add()
  cluster.start(fourth)
  await story.until(() => changeAt(fourth)?.step === 'switching')
  // Until then it was given what it lacks, and nobody asked it for that.
  expect(fourth.node!.rooms!.links.counters.received.get('request.exchange')).toBe(undefined)
  await story.until(() => fourth.serving && fourth.node?.rooms?.membership.table?.transitions.rosters.length === 2)
  expect(holdersOf(story)).toEqual(['node-0', 'node-1', 'node-2', 'node-3'])
  for (let i = 0; i < 50; i++) {
    expect(await story.shows(fourth, {}, `key ${i}`)).toEqual([`value ${i}`])
    expect(await story.shows(r1, {}, `key ${i}`)).toEqual([`value ${i}`])
  }
  await story.until(() => cluster.hosts.reduce((sum, host) => sum + story.records(host), 0) === 150)
  expect(story.records(fourth)).toBeGreaterThan(20)
  expect(nodeOf(fourth).cluster().members).toHaveLength(4)
  const { change, nodes } = await cluster.time.settle(nodeOf(r1).transfers())
  const { progress } = nodes.find(({ node }) => node === fourth.name)!
  expect([change, progress]).toMatchObject([null, { open: 0, keys: story.records(fourth) }])
})

// Found by a review: it read by its own number where keys lie, and then what it had to hold was never complete.
test('a node that was told another number of partitions takes that of the cluster', async () => {
  const story = await Story.begin({ nodes: 4, partitions: 32 })
  const { cluster, r0, r1, r2 } = story
  for (let i = 0; i < 50; i++) await story.write(r0, `value ${i}`, {}, `key ${i}`)
  // With somebody away it waits a while, and learns meanwhile.
  await story.kill(r1, r2)
  r1.disk.wipe()
  r1.traits = { ...r1.traits, partitions: 8 }
  cluster.start(r1)
  await story.until(() => r1.serving)
  cluster.start(r2)
  await story.untilFull(r1, r2)
  for (let i = 0; i < 50; i++) expect(await story.shows(r1, { r: 'all' }, `key ${i}`)).toEqual([`value ${i}`])
})

// Found by a review: a newcomer is a home before it serves, and with two of them nobody was left to stand in.
test.each([1, 2, 3, 4])('while two newcomers join three nodes every write succeeds (seed %i)', async (seed) => {
  const story = await Story.begin({ nodes: 3, seed })
  const { cluster, r0 } = story
  const newcomers = [cluster.add(), cluster.add()]
  for (const newcomer of newcomers) cluster.start(newcomer)
  const outcomes = new Set<string>()
  for (let i = 0; cluster.isChanging || !newcomers.every(({ serving }) => serving); i++)
    outcomes.add((await story.put(r0, `${i}`, {}, `key ${i % 100}`)).type)
  expect([...outcomes]).toEqual(['stored'])
})

// Found by torture: its look for earlier attempts first brought the old value to the new homes, and waited for their disks.
test('while homes move, a write under an idempotency key sends nothing but itself', async () => {
  // Nobody is filled, so the change stays under way.
  const story = await Story.begin({ nodes: 3, healing: { antiEntropy: false } })
  const { cluster, r0 } = story
  const contexts: CausalContext[] = []
  for (let i = 0; i < 20; i++) contexts.push(await story.write(r0, 'old', { w: 'all' }, `key ${i}`))
  for (const newcomer of [cluster.add(), cluster.add()]) cluster.start(newcomer)
  await story.until(() => cluster.hosts.every((host) => host.serving && changeAt(host)?.changes.length === 2))
  const sent = vi.spyOn(r0.node!.rooms!.replicas, 'write')
  for (const [i, context] of contexts.entries()) {
    const outcome = await story.put(r0, 'new', { context, idempotencyKey: 'once' }, `key ${i}`)
    expect(outcome).toMatchObject({ type: 'stored', receipt: { guarantee: 'strict' } })
  }
  expect(new Set(sent.mock.calls.map(([, { intent }]) => intent))).toEqual(new Set(['client']))
})

// Found by torture: the first came alone, and was given what he had to hand on to the others right afterwards.
test('newcomers that are started a moment apart come with one transition', async () => {
  const story = await Story.begin({ nodes: 3, timings: DEFAULT_TIMINGS })
  const { cluster, r0 } = story
  for (let i = 0; i < 3; i++) {
    cluster.start(cluster.add())
    await cluster.time.runFor(600)
  }
  await story.until(() => changeAt(r0)?.rosters.at(-1)?.holders.length === 6)
  expect(changeAt(r0)?.rosters.map(({ holders }) => holders.length)).toEqual([3, 6])
})

test('a cluster of one may change its zone, and grow', async () => {
  const cluster = new SimulatedCluster({ seed: 1, nodes: 1, partitions: 8 })
  const [first] = cluster.hosts as [Host]
  cluster.startAll()
  await cluster.untilServing()
  await cluster.time.settle(
    first.node!.rooms!.membership.propose({ type: 'set', name: first.name, weight: 1, zone: 'b' }),
  )
  expect(await cluster.time.runUntilCondition(() => rosters(first) === 2, 5000)).toBe(true)
  const second = cluster.add()
  cluster.start(second)
  expect(await cluster.time.runUntilCondition(() => rosters(second) === 3, 5000)).toBe(true)
})

const rosters = (host: Host): number => host.node?.rooms?.membership.table?.transitions.rosters.length ?? 0

test('one of five leaves: what it held is elsewhere before it goes', async () => {
  const story = await Story.begin()
  const { cluster, r0, r1, r2, f } = story
  for (let i = 0; i < 50; i++) await story.write(r0, `value ${i}`, {}, `key ${i}`)
  await cluster.time.settle(f.node!.rooms!.membership.propose({ type: 'leave', name: r0.name }))
  await story.until(() => rosters(r1) === 2 && r0.fatal !== null)
  expect(r0.fatal).toContain('has left the cluster')
  for (let i = 0; i < 50; i++) expect(await story.shows(r2, {}, `key ${i}`)).toEqual([`value ${i}`])
  await story.until(() => cluster.hosts.reduce((sum, host) => sum + story.records(host), 0) === 150)
})

// Twice as much travelled: from who was being given it too, and again from who had had it all the time.
test('when three of six leave under load, hardly anything moves twice', async () => {
  const story = await Story.begin({ nodes: 6, partitions: 32 })
  const { cluster } = story
  const [first, , , ...leaving] = cluster.hosts
  const contexts = new Map<number, CausalContext>()
  const overwrite = async (count: number, text: string): Promise<void> => {
    for (let i = 0; i < count; i++) {
      const context = contexts.get(i)
      const options = { idempotencyKey: `${text} of ${i}`, ...(context && { context }) }
      contexts.set(i, await story.write(first!, text, options, `key ${i}`))
    }
  }
  for (const text of ['first', 'second']) await overwrite(600, text)
  const lacking = cluster.hosts.slice(0, 3).reduce((sum, host) => sum + 600 - story.records(host), 0)
  for (const { name } of leaving)
    await cluster.time.settle(first!.node!.rooms!.membership.propose({ type: 'leave', name }))
  for (let i = 0; cluster.hosts.length > 3 || cluster.isChanging; i++) await overwrite(50, `later ${i}`)
  const { nodes } = await cluster.time.settle(nodeOf(first).transfers())
  const moved = nodes.reduce((sum, { progress }) => sum + (progress?.keys ?? 0), 0)
  expect(moved).toBeGreaterThanOrEqual(lacking)
  expect(moved).toBeLessThan(1.05 * lacking)
})

test('a newcomer takes over the place of a dead node, and nobody else has to move anything', async () => {
  const story = await Story.begin()
  const { cluster, r0, r1, r2, f } = story
  for (let i = 0; i < 50; i++) await story.write(r0, `value ${i}`, {}, `key ${i}`)
  const placesOf = (host: Host, of: string): readonly number[] =>
    host.node!.rooms!.directory().ring.ownedPartitions(of, 3)
  const before = [r1, r2, f].map((host) => placesOf(f, host.name))
  const place = placesOf(f, r0.name)
  await story.kill(r0)
  const newcomer = cluster.add()
  const change = { type: 'remove', name: r0.name, isForced: false, heir: newcomer.name } as const
  await cluster.time.settle(f.node!.rooms!.membership.propose(change))
  await story.until(() => nodeOf(r1).cluster().replacements.length === 1)
  expect(nodeOf(r1).cluster()).toMatchObject({ change: null, replacements: [{ member: r0.name, with: newcomer.name }] })
  cluster.start(newcomer)
  await story.until(() => [f, newcomer].every((host) => rosters(host) === 2))
  expect(nodeOf(f).cluster()).toMatchObject({ change: null, replacements: [] })
  expect(placesOf(f, newcomer.name)).toEqual(place)
  expect([r1, r2, f].map((host) => placesOf(f, host.name))).toEqual(before)
  for (let i = 0; i < 50; i++) expect(await story.shows(newcomer, {}, `key ${i}`)).toEqual([`value ${i}`])
})

test('a hint comes home when its heir has asked for everything already', async () => {
  // Hints wait until they are called for, and nobody compares without a reason.
  const story = await Story.begin({
    nodes: 4,
    bucket: { n: 1, r: 1, w: 1 },
    healing: { handoff: false },
    timings: { antiEntropyIntervalMs: 600_000 },
  })
  const { cluster, r0, f } = story
  await story.kill(r0)
  await story.write(f, 'late')
  await story.restart(r0)
  const heir = cluster.add()
  const busy = vi.spyOn(r0.node!.rooms!.storage.hints, 'count', 'get').mockReturnValue(1)
  await cluster.time.settle(f.node!.rooms!.membership.propose({ type: 'leave', name: r0.name, heir: heir.name }))
  cluster.start(heir)
  await story.until(() => changeAt(heir)?.step === 'switching')
  const holder = cluster.hosts.find((host) => story.hints(host) > 0)
  await cluster.time.settle(nodeOf(holder).repairNow())
  expect(story.records(r0)).toBe(1)
  busy.mockRestore()
  await story.until(() => rosters(heir) === 2 && r0.fatal !== null)
  await cluster.time.settle(nodeOf(holder).repairNow())
  expect(await story.shows(heir)).toEqual(['late'])
})

test('who leaves dies with the last word written down and told to nobody: it comes back to say it', async () => {
  const story = await Story.begin()
  const { cluster, r0, r1, f } = story
  const { storage, membership } = r0.node!.rooms!
  // As long as it has something for others it does not say that it goes.
  const busy = vi.spyOn(storage.hints, 'count', 'get').mockReturnValue(1)
  await cluster.time.settle(f.node!.rooms!.membership.propose({ type: 'leave', name: r0.name }))
  await story.until(() => changeAt(r1)?.step === 'switching' && changeAt(r1)?.waitingFor.join() === r0.name)
  const write = storage.setCatalog.bind(storage)
  storage.setCatalog = (name, bytes) => {
    const lsn = write(name, bytes)
    const isLastWord = name === 'members' && bytes !== null && !MemberTable.decode(bytes).names.includes(r0.name)
    if (isLastWord && membership.belongs) void storage.synced(lsn).then(() => cluster.crash(r0, 'reset', false))
    return lsn
  }
  busy.mockRestore()
  await story.until(() => r0.node === null)
  expect(r0.fatal).toBe(null)
  expect(changeAt(r1)?.waitingFor).toEqual([r0.name])
  cluster.start(r0)
  await story.until(() => rosters(r1) === 2 && r0.fatal !== null)
  expect(r0.fatal).toMatch(/has left (the|this) cluster/)
  // From now on there is nothing to be said.
  cluster.start(r0)
  await story.until(() => r0.fatal !== null)
  expect(r0.fatal).toContain('with an empty directory it may join again')
})

test('a dead node is removed, and two come in at once', async () => {
  const story = await Story.begin()
  const { cluster, r0, r1, r2, f } = story
  for (let i = 0; i < 50; i++) await story.write(r0, `value ${i}`, {}, `key ${i}`)
  await story.kill(r0)
  const newcomers = [cluster.add(), cluster.add()]
  for (const host of newcomers) cluster.start(host)
  await cluster.time.settle(f.node!.rooms!.membership.propose({ type: 'remove', name: r0.name, isForced: false }))
  await story.until(() =>
    newcomers.every((host) => host.serving && f.node?.rooms?.directory().ring.isHome(3, host.name) !== undefined),
  )
  await story.until(() => [r1, ...newcomers].every((host) => host.node?.rooms?.directory().ring.members.length === 6))
  await story.until(() => [r1, ...newcomers].every((host) => !host.node?.rooms?.directory().ring.ahead))
  for (let i = 0; i < 50; i++) expect(await story.shows(newcomers[0]!, {}, `key ${i}`)).toEqual([`value ${i}`])
  await story.until(
    () => [r1, r2, f, story.last, ...newcomers].reduce((sum, host) => sum + story.records(host), 0) === 150,
  )
})

// Found by a review: the others could not read the table any more, and cut every link.
test('who cannot be called so is nobody’s heir', async () => {
  const story = await Story.begin({ nodes: 3 })
  const { cluster, r0, r1 } = story
  const ask = (change: Change): Promise<MembersOutcome> => cluster.time.settle(nodeOf(r0).changeMembers([change], true))
  for (const heir of ['10.0.0.5:7481', 'node 6', r1.name])
    expect(await ask({ type: 'leave', name: r1.name, heir })).toMatchObject({ type: 'bad-change', name: r1.name })
  const zone = '🚀'.repeat(40)
  expect(await ask({ type: 'set', name: r1.name, weight: 1, zone })).toMatchObject({ type: 'bad-change' })
  expect(await ask({ type: 'leave', name: 'no such one!' })).toMatchObject({ type: 'unknown-member' })
  expect(changeAt(r0)?.step).toBe('settled')
})

test('of changes to one member that come one after the other the last one counts', async () => {
  const story = await Story.begin({ nodes: 3 })
  const { cluster, r0, r1 } = story
  const traits = (): object | undefined => {
    const { weight, zone } =
      nodeOf(r0)
        .cluster()
        .members.find(({ name }) => name === r1.name) ?? {}
    return { weight, zone }
  }
  for (const [weight, zone] of [
    [2, 'a'],
    [1, 'a'],
    [3, 'b'],
    [1, 'b'],
  ] as const) {
    await cluster.time.settle(nodeOf(r0).changeMembers([{ type: 'set', name: r1.name, weight, zone }], true))
    expect(traits()).toEqual({ weight, zone })
  }
  await story.until(() => rosters(r0) === 5 && !cluster.isChanging)
  expect(traits()).toEqual({ weight: 1, zone: 'b' })
})

test('whose only copies would be gone is removed by force alone, also where most buckets have more', async () => {
  const story = await Story.begin()
  const { cluster, r0, f } = story
  const remove = (isForced: boolean): Promise<MembersOutcome> =>
    cluster.time.settle(nodeOf(r0).changeMembers([{ type: 'remove', name: f.name, isForced }], isForced))
  expect(await remove(false)).toMatchObject({ type: 'ok', plan: { quorumsAtRisk: 0 } })
  await cluster.time.settle(nodeOf(r0).putBucket('alone', { n: 1 }))
  const planned = await remove(false)
  expect(planned.type === 'ok' && planned.plan.quorumsAtRisk).toBeGreaterThan(0)
  expect(planned).toMatchObject({ plan: { replicationFactors: [1, 3], away: [f.name] } })
  const { changeMembers } = nodeOf(r0)
  const unforced = changeMembers.call(nodeOf(r0), [{ type: 'remove', name: f.name, isForced: false }], true)
  expect(await cluster.time.settle(unforced)).toMatchObject({ type: 'quorum-at-risk' })
})

// Found by a review: what it alone had acknowledged would have gone with it.
test('where one copy is enough for an answer nobody is removed without force, but for a newcomer who holds nothing yet', async () => {
  const story = await Story.begin()
  const { cluster, r0, f } = story
  await cluster.time.settle(nodeOf(r0).putBucket('quick', { w: 'one' }))
  const remove = (host: Host): Promise<MembersOutcome> =>
    cluster.time.settle(nodeOf(r0).changeMembers([{ type: 'remove', name: host.name, isForced: false }], true))
  expect(await remove(f)).toMatchObject({ type: 'quorum-at-risk' })
  const newcomer = cluster.add()
  cluster.start(newcomer)
  await story.until(() => nodeOf(r0).cluster().members.length === 6)
  await story.kill(newcomer)
  expect(await remove(newcomer)).toMatchObject({ type: 'ok' })
})

test('the last one of three goes on alone once the others are given up', async () => {
  const story = await Story.begin({ nodes: 3 })
  const { cluster, r0, r1, r2 } = story
  await story.write(r0, 'tea', { w: 'all' })
  await story.kill(r1, r2)
  cluster.hosts = [r0]
  const dead = [r1, r2].map(({ name }) => ({ type: 'remove', name, isForced: true }) as const)
  await cluster.time.settle(nodeOf(r0).changeMembers(dead, true))
  await story.until(() => !cluster.isChanging)
  expect(await story.shows(r0, { r: 'all' })).toEqual(['tea'])
})

// What was given away comes back while it is being removed: that it had been equal then says nothing.
test('a newcomer that leaves at once takes nothing along, though the old homes are still removing what he took over', async () => {
  const story = await Story.begin({ nodes: 3, bucket: { n: 1, r: 'one', w: 'one', sloppy: false } })
  const { cluster, r0 } = story
  const keys = Array.from({ length: 500 }, (_, i) => `key ${i}`)
  for (const key of keys) await story.write(r0, key, {}, key)
  const fourth = cluster.add()
  cluster.start(fourth)
  await story.until(() => cluster.hosts.some(({ node }) => (node?.rooms?.filling.leaving.size ?? 0) > 0))
  await cluster.time.settle(fourth.node!.rooms!.membership.propose({ type: 'leave', name: fourth.name }))
  await story.until(() => fourth.fatal !== null, 120_000)
  for (const key of keys) expect(await story.shows(r0, {}, key)).toEqual([key])
})

// Found by a review: there it was the members who stopped serving.
test('newcomers whose clocks are wrong stop nobody, and hold nothing before they are right', async () => {
  const isLate = (host: string): boolean => Number(host.slice(-1)) >= 3
  const story = await Story.begin({ nodes: 3, clockOf: (host) => ({ offsetMs: isLate(host) ? 5000 : 0 }) })
  const { cluster, r0 } = story
  const members = [...cluster.hosts]
  const newcomers = [cluster.add(), cluster.add(), cluster.add()]
  for (const newcomer of newcomers) cluster.start(newcomer)
  for (let seconds = 0; seconds < 20; seconds++) {
    await cluster.time.runFor(1000)
    expect(members.map(({ serving }) => serving)).toEqual([true, true, true])
  }
  expect(changeAt(r0)?.step).toBe('gathering')
  for (const newcomer of newcomers) newcomer.process!.clock.jump(-5000)
  await story.until(() => !cluster.isChanging && cluster.hosts.every(({ serving }) => serving))
  expect(holdersOf(story)).toHaveLength(6)
})

// Found by a review: it was waited for as if it had only come.
test('a member whose clock is wrong can leave', async () => {
  const story = await Story.begin({ nodes: 4 })
  const { cluster, r0 } = story
  const host = cluster.hosts.find((other) => other !== r0)!
  host.process!.clock.jump(5000)
  await story.until(() => host.node!.life.whyNotServing()?.includes('clock') === true)
  await cluster.time.settle(r0.node!.rooms!.membership.propose({ type: 'leave', name: host.name }))
  await story.until(() => host.fatal !== null)
  expect(host.fatal).toContain('has left')
})

// Found by a review: it held a hint that nobody took, and so nobody could come who has room.
test('who leaves brings full homes what it has for them', async () => {
  const story = await Story.begin({ nodes: 7 })
  const { r0, r1, r2, f, cluster } = story
  const full = [r0, r1, r2]
  await story.write(f, 'x'.repeat(5000), { w: 3 })
  await story.fill(...full)
  expect(await story.put(f, 'yes', { sloppy: true })).toMatchObject({ type: 'stored' })
  const leaver = cluster.hosts.find((host) => !full.includes(host) && story.hints(host) > 0)!
  await cluster.time.settle(f.node!.rooms!.membership.propose({ type: 'leave', name: leaver.name }))
  await story.until(() => leaver.fatal !== null)
})

test('an older copy of a disk does not serve, and with an empty one the node is filled anew', async () => {
  const story = await Story.begin({ nodes: 3 })
  const { r0, r1, cluster } = story
  await story.write(r0, 'old', { w: 3 })
  const copy = r1.disk.syncedImage()
  await story.write(r0, 'new', { w: 3, context: 'latest' })
  await cluster.time.runFor(2000)
  await story.kill(r1)
  r1.disk.restore(copy)
  cluster.start(r1)
  await story.until(() => r1.fatal !== null)
  expect(r1.fatal).toContain('older copy')
  r1.disk.wipe()
  cluster.start(r1)
  await story.untilFull(r1)
  expect(await story.shows(r1, { r: 3 })).toEqual(['new'])
})

// Found by a review: what each knew of the others was further than their backups.
test('all are started on backups that were taken one after the other, and find each other', async () => {
  const story = await Story.begin({ nodes: 4 })
  const { r0, r1, cluster } = story
  await story.write(r0, 'old', { w: 3 })
  const copies = new Map<Host, ReturnType<Host['disk']['syncedImage']>>()
  for (const host of cluster.hosts) {
    await cluster.time.settle(host.node!.life.stop())
    await story.kill(host)
    copies.set(host, host.disk.syncedImage())
    await story.restart(host)
    for (let i = 0; i < 5; i++) await story.write(host, `${i}`, {}, `key ${i}`)
  }
  for (const host of cluster.hosts) cluster.crash(host, 'reset', true)
  for (const [host, copy] of copies) host.disk.restore(copy)
  for (const host of cluster.hosts) cluster.start(host)
  await story.until(() => cluster.hosts.every(({ serving }) => serving))
  await cluster.time.runFor(10_000)
  expect(cluster.hosts.map(({ fatal }) => fatal)).toEqual([null, null, null, null])
  expect(await story.shows(r1)).toEqual(['old'])
})
