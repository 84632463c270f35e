// What a read may return while the key is being overwritten, a replica is waiting for its disk, or a disk is replaced.

import { describe, expect, test } from 'vitest'
import type { GetOutcome } from '../../../../../src/dynamo/coordinator/operations.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { NO_DISK_FAULTS } from '../../../../../src/simulator/machines/simulated-disk.ts'
import { hears, nodeOf, Scenario } from '../scenario.ts'

const KITCHEN = { bucket: 'kitchen', key: 'kettle', timeoutMs: 4000 } as const

describe('reads', () => {
  // The last round of a read must not drop versions that were superseded meanwhile and end up with none.
  test('a key that is overwritten continuously is always found', async () => {
    const scenario = await Scenario.begin()
    const { r0, r1, r2, f, last, cluster } = scenario
    let context = await scenario.write(r0, 'first')
    let isOver = false
    const writer = async (): Promise<void> => {
      for (let i = 0; !isOver; i++) {
        const outcome = await scenario.beginPut(i % 2 ? f : r0, `${i}`, { context })
        if (outcome.type === 'stored') context = outcome.context
      }
    }
    const answers = new Set<string>()
    const ask = async (question: () => Promise<string>): Promise<void> => {
      while (!isOver) answers.add(await question())
    }
    const get = (through: Host) => async (): Promise<string> => {
      const outcome = await nodeOf(through).coordinator.get(KITCHEN)
      return `GET ${outcome.type}`
    }
    const create = async (): Promise<string> => {
      const outcome = await scenario.beginPut(last, 'new', { precondition: { type: 'none' } })
      return `If-None-Match ${outcome.type}`
    }
    // The precondition never holds, so this DELETE only reports whether it found the key.
    const remove = async (): Promise<string> => {
      const precondition = { type: 'match', etags: ['"another"'] } as const
      const outcome = await nodeOf(r1).coordinator.delete({ ...KITCHEN, precondition })
      const found = outcome.type === 'precondition-failed' && outcome.etag !== null
      return found ? 'DELETE finds' : `DELETE ${outcome.type}`
    }
    const list = async (): Promise<string> => {
      const page = await nodeOf(r2).coordinator.list({ ...KITCHEN, prefix: '', cursor: null, limit: 10 })
      return page.type === 'page' ? `list ${page.keys.join()}` : page.type
    }
    const questions = [get(r1), get(r2), get(f), get(last), create, create, remove, remove, list].map(ask)
    const all = Promise.all([writer(), ...questions])
    await cluster.time.runFor(500)
    isOver = true
    await cluster.time.runToCompletion(all)
    expect([...answers].sort()).toEqual([
      'DELETE finds',
      'GET found',
      'If-None-Match precondition-failed',
      'list kettle',
    ])
  })

  // The disk is replaced between its reply and the write-back.
  test('a strict read does not count a reply from a disk that has since been wiped', async () => {
    const scenario = await Scenario.begin({ nodes: 4, repairOptions: { readAllRate: 0 } })
    const { r0, r1, r2, f, cluster } = scenario
    const { network, time } = cluster
    const cut = (a: Host, b: Host): void => {
      network.cut(a.name, b.name)
      network.cut(b.name, a.name)
    }
    const heal = (a: Host, b: Host): void => {
      network.heal(a.name, b.name)
      network.heal(b.name, a.name)
    }
    cut(f, r2)
    // Increase the delay gradually, so that the link does not time out.
    for (let delay = 300; delay <= 6000; delay += 300) {
      network.setDelay(f.name, r1.name, delay)
      await time.runFor(500)
    }
    await scenario.until(() => !hears(f, r2))
    expect(hears(f, r1)).toBe(true)
    // The value is on r0 only, and its hints are there too.
    cut(r0, r1)
    cut(r0, r2)
    await scenario.until(() => !hears(r0, r1) && !hears(r0, r2))
    await scenario.put(r0, 'tea', { sloppy: false, w: 1 })
    let isOver = false
    const reading = nodeOf(f).coordinator.get({ ...KITCHEN, sloppy: false, timeoutMs: 40_000 })
    void reading.then(() => (isOver = true))
    await time.runFor(6100)
    expect(isOver).toBe(false)
    cluster.crash(r0, 'reset', true)
    r0.disk.wipe()
    heal(r0, r1)
    heal(r0, r2)
    cluster.start(r0)
    await scenario.until(() => isOver || (r0.serving && r0.node?.components?.bootstrap.isActive === false))
    const read = await time.runToCompletion(reading)
    cut(r1, r0)
    cut(r1, r2)
    await scenario.until(() => !hears(r0, r1) && !hears(r2, r1))
    await scenario.untilFull(r0)
    const next = await scenario.get(r0, { sloppy: false })
    const isLost = next.type === 'not-found' && next.receipt.guarantee === 'strict'
    expect(isLost && read.type === 'found' && read.receipt.guarantee === 'strict').toBe(false)
  })

  // A replica takes its key state before it waits for the disk, and must report its knowledge as of the same moment.
  test.each(['a primary replica', 'another node'])(
    'a replica never claims to cover a write that its reply lacks, read through %s',
    async (who) => {
      const scenario = await Scenario.begin({ repairOptions: { readAllRate: 0 }, timings: { hedgeMs: 4000 } })
      const { r0, r1, r2, f, cluster } = scenario
      const { network, time } = cluster
      const through = who === 'a primary replica' ? r2 : f
      let context = await scenario.write(r0, 'old', { w: 3 })
      await time.runFor(3000)
      if (through === f) {
        // Only r2 is asked.
        for (const primary of [r0, r1]) {
          network.cut(f.name, primary.name)
          network.cut(primary.name, f.name)
        }
        await scenario.until(() => !hears(f, r0) && !hears(f, r1))
      }
      r2.disk.faults = { ...r2.disk.faults, meanMs: 40 }
      context = await scenario.write(r0, 'first', { context, sloppy: false })
      await time.runFor(5)
      // The second write reaches r2 while r2 is waiting for its disk.
      network.setDelay(r0.name, r2.name, 20)
      context = await scenario.write(r0, 'second', { context, sloppy: false })
      const read = await scenario.get(through, { r: 1, context, sloppy: false, timeoutMs: 3500 })
      const texts =
        read.type === 'found' ? read.versions.map(({ content }) => Buffer.from(content?.bytes ?? []).toString()) : []
      expect(read.type === 'context-not-reached' || texts.join() === 'second', `${read.type} ${texts.join()}`).toBe(
        true,
      )
    },
  )

  // A write that does not fit in the WAL stays non-durable until space is freed.
  test('a read that repairs its own node meets its deadline when that disk is full', async () => {
    const scenario = await lateAtAFullPrimary()
    const { r0, cluster } = scenario
    let outcome: GetOutcome | null = null
    void nodeOf(r0)
      .coordinator.get(KITCHEN)
      .then((answer) => (outcome = answer))
    await cluster.time.runFor(2 * KITCHEN.timeoutMs)
    // The value is confirmed on only one replica, so the read is not strict.
    expect(outcome).toMatchObject({ type: 'found', receipt: { guarantee: 'eventual' } })
  })

  // The preliminary read must not use up the whole timeout.
  test.each(['a deletion', 'a put on latest'])(
    '%s still has time to write when its read meets a full disk',
    async (kind) => {
      const scenario = await lateAtAFullPrimary()
      const { r0, r1, r2 } = scenario
      const outcome =
        kind === 'a deletion' ? await scenario.delete(r0) : await scenario.put(r0, 'later', { context: 'latest' })
      expect(outcome.type).toBe(kind === 'a deletion' ? 'deleted' : 'stored')
      for (const host of [r1, r2])
        expect(await scenario.shows(host, { r: 1, sloppy: false })).toEqual(kind === 'a deletion' ? null : ['later'])
    },
  )
})

/** Returns a cluster in which r0 has missed a write and has no disk space for it. */
async function lateAtAFullPrimary(): Promise<Scenario> {
  const repairOptions = { antiEntropy: false, handoff: false, readAllRate: 0 }
  const scenario = await Scenario.begin({ nodes: 3, repairOptions })
  const { r0, r1 } = scenario
  await scenario.cutOff(r0)
  await scenario.write(r1, 'late')
  await scenario.reunite()
  r0.disk.faults = { ...NO_DISK_FAULTS, capacityBytes: r0.disk.usedBytes }
  return scenario
}

test('a node whose clock has stepped back does not return an expired value', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, r1, cluster } = scenario
  await scenario.write(r0, 'session', { w: 3, ttlMs: 2000 })
  await cluster.time.runFor(1990)
  r1.process?.clock.jump(-10_000)
  await cluster.time.runFor(12)
  expect((await scenario.get(r1)).type).toBe('not-serving')
})

// Peers detect a single wrong clock, but cannot detect that all clocks are wrong together.
test('after all clocks were an hour ahead and are corrected, a new write gets its full TTL and no more', async () => {
  const scenario = await Scenario.begin({ nodes: 3 })
  const { r0, r1, cluster } = scenario
  await scenario.stepClocks(3_600_000)
  await scenario.write(r0, 'early')
  await scenario.stepClocks(-3_600_000)
  const shown = (): Promise<string[] | null> => scenario.shows(r0, {}, 'another session')
  await scenario.write(r1, 'timely', { ttlMs: 60_000 }, 'another session')
  await cluster.time.runFor(50_000)
  expect(await shown()).toEqual(['timely'])
  await cluster.time.runFor(20_000)
  expect([await shown(), await scenario.shows(r0)]).toEqual([null, ['early']])
})

// The node must discard the clock offsets that it measured before the correction.
test('a node whose clock is corrected serves again, even if the peers that showed it was wrong are unreachable', async () => {
  const scenario = await Scenario.begin({ nodes: 5 })
  const { r0, r1, cluster } = scenario
  r0.process?.clock.jump(-1500)
  await cluster.time.runFor(3000)
  expect((await scenario.put(r0, 'too early')).type).toBe('not-serving')
  await scenario.cutOff(r0, r1)
  r0.process?.clock.jump(1500)
  await cluster.time.runFor(1000)
  expect((await scenario.put(r0, 'in time')).type).toBe('stored')
})

test.each(['siblings', 'lww'] as const)(
  'a write with an unknown outcome can take effect after a read has missed it (%s)',
  async (conflict) => {
    const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict } })
    const { r0, r1, r2, cluster } = scenario
    await scenario.put(r0, 'before')
    for (const { name } of [r1, r2]) cluster.network.setDelay(r0.name, name, 1000)
    expect(await scenario.put(r0, 'late', { timeoutMs: 200 })).toMatchObject({ outcome: 'unknown' })
    expect(await scenario.shows(r1)).toEqual(['before'])
    for (const { name } of [r1, r2]) cluster.network.setDelay(r0.name, name, 0)
    await cluster.time.runFor(5000)
    expect(await scenario.shows(r1)).toContain('late')
  },
)

test('an atomic write that only one replica has voted for can take effect after a read has missed it', async () => {
  // With about half of the seeds the first read already finds the write, which is allowed too.
  const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'atomic' }, seed: '1' })
  const { r0, r1, r2, cluster } = scenario
  await scenario.put(r0, 'before')
  await cluster.time.runFor(1000)
  cluster.network.cut(r0.name, r2.name)
  cluster.network.cut(r1.name, r0.name)
  // Anti-entropy must not copy the vote.
  cluster.network.cut(r1.name, r2.name)
  expect(await scenario.put(r0, 'late', { timeoutMs: 200 })).toMatchObject({ outcome: 'unknown' })
  await scenario.kill(r1)
  // The cut holds the proposal for r2, and only the end of the connection discards it.
  cluster.network.resetBetween(r0.name, r2.name)
  cluster.network.healAll()
  await cluster.time.runFor(5000)
  expect(await scenario.shows(r2)).toEqual(['before'])
  await scenario.kill(r0)
  await scenario.restart(r1)
  expect(await scenario.shows(r1)).toEqual(['late'])
})
