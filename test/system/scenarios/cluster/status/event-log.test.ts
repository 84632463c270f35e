// The events that a node records while nobody is looking at the overview.

import { expect, test } from 'vitest'
import type { Change } from '../../../../../src/core/membership/changes.ts'
import { EVENTS_MAX } from '../../../../../src/server/node/status/event-log.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { TrafficMeter } from '../../../../../src/support/telemetry/traffic.ts'
import { configure, nodeOf, Scenario } from '../scenario.ts'

/** A cluster in which `r0` keeps an event log. */
async function begin(): Promise<Scenario> {
  const s = await Scenario.begin()
  await s.kill(s.r0)
  configure(s.r0, { eventCheckMs: 1000 })
  await s.restart(s.r0)
  return s
}

async function eventsOf(s: Scenario, host: Host): Promise<string[]> {
  const { events } = await s.cluster.time.runToCompletion(nodeOf(host).status.overview())
  return events.map(({ kind, text }) => `${kind}: ${text}`)
}

async function pass(s: Scenario, ms: number): Promise<void> {
  const end = s.cluster.time.now + ms
  await s.until(() => s.cluster.time.now >= end)
}

test('a start, a death and a return are recorded once each, and a quiet cluster adds nothing', async () => {
  const s = await begin()
  await s.kill(s.r1)
  await s.restart(s.r1)
  await pass(s, 20_000)
  expect(await eventsOf(s, s.r0)).toEqual([
    `started: ${s.r0.name} started after an unclean shutdown.`,
    `down: ${s.r1.name} became unreachable.`,
    `up: ${s.r1.name} is reachable again.`,
  ])
})

test('a join, a new weight and zone, a leave and a removal through another member are recorded', async () => {
  const s = await begin()
  const change = async (one: Change): Promise<void> => {
    await s.cluster.time.runToCompletion(nodeOf(s.r1).changeMembers([one], true))
    await pass(s, 30_000)
  }
  const added = s.cluster.add()
  s.cluster.start(added)
  await pass(s, 30_000)
  await change({ type: 'set', name: s.r2.name, weight: 2, zone: 'west' })
  await change({ type: 'leave', name: s.f.name })
  await s.kill(s.last)
  await change({ type: 'remove', name: s.last.name, isForced: false })
  expect((await eventsOf(s, s.r0)).slice(1)).toEqual([
    `membership: ${added.name} began to join.`,
    `membership: ${added.name} joined the cluster.`,
    `membership: ${s.r2.name} changed its weight from 1 to 2.`,
    `membership: ${s.r2.name} moved to the zone west.`,
    `membership: ${s.f.name} began to leave.`,
    `membership: ${s.f.name} left the cluster.`,
    `down: ${s.last.name} became unreachable.`,
    `membership: ${s.last.name} is being removed.`,
    `membership: ${s.last.name} was removed from the cluster.`,
  ])
})

test('the changes to a bucket are recorded, and the oldest events give way', async () => {
  const s = await begin()
  const { time } = s.cluster
  const node = nodeOf(s.r1)
  await time.runToCompletion(node.putBucket('carts', { n: 2 }))
  await time.runToCompletion(node.putBucket('carts', { w: 1, ttlSeconds: 60 }))
  await time.runToCompletion(node.clearBucket('carts'))
  await time.runToCompletion(node.deleteBucket('carts'))
  expect((await eventsOf(s, s.r0)).slice(1)).toEqual([
    'bucket: The bucket "carts" was configured with n=2 and conflict=siblings.',
    'bucket: The bucket "carts" changed w from quorum to 1, ttlSeconds from null to 60.',
    'bucket: The bucket "carts" was cleared.',
    'bucket: The bucket "carts" was deleted.',
  ])
  for (let ttlSeconds = 1; ttlSeconds <= EVENTS_MAX + 1; ttlSeconds++)
    await time.runToCompletion(node.putBucket('carts', { ttlSeconds }))
  const events = await eventsOf(s, s.r0)
  expect([events.length, events[0]]).toEqual([EVENTS_MAX, 'bucket: The bucket "carts" changed ttlSeconds from 1 to 2.'])
})

test('an alert of another member is raised once and cleared once', async () => {
  const s = await begin()
  await s.write(s.r1, 'tea'.repeat(3000))
  await s.fill(s.r1)
  await pass(s, 30_000)
  await s.kill(s.r1)
  s.cluster.limits = {}
  await s.restart(s.r1)
  await pass(s, 30_000)
  const text = `${s.r1.name} refuses writes, because its storage is full (memory).`
  expect((await eventsOf(s, s.r0)).filter((event) => event.endsWith(text))).toEqual([
    `alert: ${text}`,
    `cleared: ${text}`,
  ])
})

test('each run of errors is recorded once, and its end is not taken for a recovery', async () => {
  const s = await Scenario.begin()
  const traffic = new TrafficMeter()
  const totals = traffic.totals()
  let failed = 0
  traffic.totals = () => ({ ...totals, failed })
  await s.kill(s.r0)
  configure(s.r0, { eventCheckMs: 1000, traffic })
  await s.restart(s.r0)
  for (const pauseMs of [2000, 2000, 20_000, 20_000]) {
    failed++
    await pass(s, pauseMs)
  }
  const alert = `alert: ${s.r0.name} began to answer some requests with errors.`
  expect((await eventsOf(s, s.r0)).slice(1)).toEqual([alert, alert])
})
