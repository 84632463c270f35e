// The cluster-wide overview, with members that are down or of an older version.

import { expect, test } from 'vitest'
import { LEAVING } from '../../../../../src/server/node/lifecycle.ts'
import { configure, nodeOf, Scenario } from '../scenario.ts'

test('a dead member has no report, one of level 0 reports only its transfers, and the others report all', async () => {
  const s = await Scenario.begin()
  await s.kill(s.r1, s.r2)
  configure(s.r1, { featureLevel: 0 })
  await s.restart(s.r1)
  await s.write(s.r0, 'tea')
  const { reports } = await s.cluster.time.runToCompletion(nodeOf(s.f).status.overview())
  const reportOf = (member: string) => reports.find(({ name }) => name === member)
  expect(reportOf(s.r2.name)).toMatchObject({ vitals: null, progress: null })
  expect(reportOf(s.r1.name)).toMatchObject({ vitals: null, progress: { open: 0 } })
  expect(reportOf(s.r0.name)?.vitals).toMatchObject({ notReady: null, keys: 1, unreachable: [s.r2.name] })
  expect(s.r1.node?.components?.links.counters.received.get('request.vitals')?.frames ?? 0).toBe(0)
})

test('only a member of level 3 is asked for the Redis commands that it has refused', async () => {
  const s = await Scenario.begin()
  await s.kill(s.r1)
  configure(s.r1, { featureLevel: 2 })
  await s.restart(s.r1)
  const { reports } = await s.cluster.time.runToCompletion(nodeOf(s.f).status.overview())
  const refusedAt = (member: string) => reports.find(({ name, vitals }) => name === member && vitals)?.refused
  expect([refusedAt(s.r0.name), refusedAt(s.r1.name)]).toEqual([[], undefined])
})

test.each([
  [{ values: 'auto' }, 3000],
  [{ values: 'memory' }, 0],
  [{ durability: 'memory' }, 0],
] as const)('with %j, a member reports that %i bytes could move to disk', async (bucket, bytes) => {
  const s = await Scenario.begin({ bucket })
  await s.write(s.r0, 'tea'.repeat(1000))
  const { reports } = await s.cluster.time.runToCompletion(nodeOf(s.f).status.overview())
  expect(reports.find(({ name }) => name === s.r0.name)?.vitals?.evictableBytes).toBeCloseTo(bytes, -2)
})

test('a member reports the memory that its caches could give up', async () => {
  const s = await Scenario.begin({ bucket: { conflict: 'lww', eviction: true } })
  await s.write(s.r0, 'tea'.repeat(1000))
  const { reports } = await s.cluster.time.runToCompletion(nodeOf(s.f).status.overview())
  expect(reports.find(({ name }) => name === s.r0.name)?.vitals?.evictableBytes).toBeGreaterThan(3000)
})

test('a reason not to serve has its code, and the words by which members of level 6 know it', async () => {
  const s = await Scenario.begin({ nodes: 5 })
  await s.kill(s.r1)
  configure(s.r1, { featureLevel: 6 })
  await s.restart(s.r1)
  const expectReported = async (notReadyCode: string, words: RegExp): Promise<void> => {
    for (const asker of [s.r0, s.r1, s.r2]) {
      const { reports } = await s.cluster.time.runToCompletion(nodeOf(asker).status.overview())
      const vitals = reports.find(({ name }) => name === s.r0.name)?.vitals
      expect([vitals?.notReadyCode, vitals?.notReady]).toEqual([notReadyCode, expect.stringMatching(words)])
    }
  }
  s.r0.process?.clock.jump(-1500)
  await s.until(() => s.r0.node!.lifecycle.whyNotServing() !== null)
  await expectReported('clock-off', /^this node's clock is \d+ ms/)
  await s.cluster.time.runToCompletion(s.r0.node!.lifecycle.awaitRequests(0))
  await expectReported('stopping', /^this node is shutting down$/)
  expect(LEAVING).toBe('this node is leaving the cluster')
})
