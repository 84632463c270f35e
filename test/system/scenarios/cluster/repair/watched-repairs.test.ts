// Each repair on its own: dev mode pauses hinted handoff and anti-entropy, and both report what they have mended.

import { expect, test } from 'vitest'
import type { DevLinks, DevRepair } from '../../../../../src/server/node/api.ts'
import { REPAIR_EVENTS_MAX } from '../../../../../src/server/node/status/event-log.ts'
import { REPORT_INTERVAL_MS, REPORTS_BURST } from '../../../../../src/server/node/status/repair-reports.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { SILENT_LOGGER } from '../../../../../src/support/telemetry/log.ts'
import { configure, nodeOf, Scenario } from '../scenario.ts'

const PAUSED = { handoff: false, antiEntropy: false }
const DELIVERED = 'hinted handoff delivered hints'
const REPAIRED = 'anti-entropy repaired keys'

interface LogLine {
  readonly host: string
  readonly message: string
  readonly fields: { readonly hints?: number }
}

async function begin(nodes = 3): Promise<{ s: Scenario; reports: () => LogLine[] }> {
  const log: LogLine[] = []
  const logger = (host: string) => ({
    ...SILENT_LOGGER,
    info: (fields: object, message: string) => void log.push({ host, message, fields }),
  })
  const s = await Scenario.begin({ nodes, logger, bucket: { conflict: 'lww', sloppy: false } })
  for (const host of s.cluster.hosts) {
    await s.kill(host)
    configure(host, { dev: true, eventCheckMs: 1000 })
    await s.restart(host)
  }
  return { s, reports: () => log.filter(({ message }) => message === DELIVERED || message === REPAIRED) }
}

function setAll(s: Scenario, switches: DevRepair): void {
  for (const host of s.cluster.hosts) host.node?.devRepair?.set(switches)
}

async function pass(s: Scenario, ms: number): Promise<void> {
  const end = s.cluster.time.now + ms
  await s.until(() => s.cluster.time.now >= end, ms + 60_000)
}

/** Leaves `r1` without a write for which `r0` has a hint, and checks that nothing mends it. */
async function makeStale(s: Scenario): Promise<void> {
  setAll(s, PAUSED)
  await s.cutOff(s.r1)
  await s.write(s.r0, 'tea')
  await s.reunite()
  await pass(s, 60_000)
  expect([s.records(s.r1), s.hints(s.r0)]).toEqual([0, 1])
}

async function eventsOf(s: Scenario, host: Host): Promise<{ kind: string; text: string }[]> {
  const { events } = await s.cluster.time.runToCompletion(nodeOf(host).status.overview())
  return events.map(({ kind, text }) => ({ kind, text }))
}

test('hinted handoff alone mends a stale replica, and reports it', async () => {
  const { s, reports } = await begin()
  await makeStale(s)
  setAll(s, { handoff: true, antiEntropy: false })
  await pass(s, 200)
  expect([s.records(s.r1), s.hints(s.r0)]).toEqual([1, 0])
  expect(reports()).toEqual([{ host: s.r0.name, message: DELIVERED, fields: { hints: 1, to: [s.r1.name] } }])
  expect((await eventsOf(s, s.r0)).at(-1)).toEqual({
    kind: 'repair',
    text: `${s.r0.name} delivered 1 hint to ${s.r1.name}.`,
  })
})

test('anti-entropy alone mends a stale replica, and reports it', async () => {
  const { s, reports } = await begin()
  await makeStale(s)
  setAll(s, { handoff: false, antiEntropy: true })
  await pass(s, 30_000)
  expect([s.records(s.r1), s.hints(s.r0)]).toEqual([1, 1])
  expect(reports()).toEqual([
    { host: s.r1.name, message: REPAIRED, fields: { keys: 1, from: [expect.any(String) as unknown] } },
  ])
  expect((await eventsOf(s, s.r1)).at(-1)).toEqual({
    kind: 'repair',
    text: expect.stringContaining(`${s.r1.name} repaired 1 key by anti-entropy with `) as unknown,
  })
})

test('read repair mends a stale replica while the other repairs are paused', async () => {
  const { s, reports } = await begin()
  await makeStale(s)
  await s.shows(s.r0, { r: 'all' })
  await s.until(() => s.records(s.r1) === 1)
  expect([nodeOf(s.r0).status.repair().readRepairs, s.hints(s.r0), reports()]).toEqual([1, 1, []])
})

test('a requested repair runs although both are paused', async () => {
  const { s } = await begin()
  await makeStale(s)
  await s.cluster.time.runToCompletion(nodeOf(s.r1).repairNow())
  expect(s.records(s.r1)).toBe(1)
  await s.cluster.time.runToCompletion(nodeOf(s.r0).repairNow())
  expect([s.hints(s.r0), nodeOf(s.r0).devRepair?.get()]).toEqual([0, PAUSED])
})

test('a member that was killed learns of the pause, and stays stale', async () => {
  const { s } = await begin()
  setAll(s, PAUSED)
  await s.kill(s.r1)
  await s.write(s.r0, 'tea')
  await s.restart(s.r1)
  await pass(s, 60_000)
  expect([s.records(s.r1), nodeOf(s.r1).devRepair?.get()]).toEqual([0, PAUSED])
})

test('a member that missed the end of a pause does not bring the pause back', async () => {
  const { s } = await begin()
  const running = { handoff: true, antiEntropy: true }
  setAll(s, PAUSED)
  await s.cutOff(s.r1)
  await pass(s, 2000)
  for (const host of [s.r0, s.r2]) nodeOf(host).devRepair?.set(running)
  await s.reunite()
  await pass(s, 1000)
  expect(s.cluster.hosts.map((host) => nodeOf(host).devRepair?.get())).toEqual([running, running, running])
})

test('a member outside dev mode ignores the pause of its peers', async () => {
  const { s } = await begin()
  setAll(s, PAUSED)
  await s.kill(s.r1)
  await s.write(s.r0, 'tea')
  configure(s.r1, { dev: false })
  await s.restart(s.r1)
  await s.until(() => s.records(s.r1) === 1)
  expect(nodeOf(s.r1).devRepair).toBeNull()
})

test('a join and a removal finish while both repairs are paused', async () => {
  const { s } = await begin(5)
  await s.write(s.r0, 'tea')
  setAll(s, PAUSED)
  const isSettledWith = (members: number) => (): boolean => {
    const status = nodeOf(s.r0).status.cluster()
    return status.members.length === members && status.change === null
  }
  const added = s.cluster.add()
  configure(added, { dev: true })
  s.cluster.start(added)
  await s.until(isSettledWith(6))
  await s.kill(s.r1)
  const removal = nodeOf(s.r0).changeMembers([{ type: 'remove', name: s.r1.name, isForced: false }], true)
  await s.cluster.time.runToCompletion(removal)
  await s.until(isSettledWith(5))
  expect(await s.shows(s.r0, { r: 'all' })).toEqual(['tea'])
})

test('reports are limited in rate, count every hint, and leave room for other events', async () => {
  const { s, reports } = await begin()
  const deliverOne = async (key: string): Promise<void> => {
    await s.cutOff(s.r1)
    await s.write(s.r0, 'tea', {}, key)
    await s.reunite()
    await s.untilNoHints()
  }
  setAll(s, { handoff: true, antiEntropy: false })
  const ofFirstReplica = (): LogLine[] => reports().filter(({ host }) => host === s.r0.name)
  const startMs = s.cluster.time.now
  for (let i = 0; i < 20; i++) await deliverOne('kettle')
  const intervals = Math.floor((s.cluster.time.now - startMs) / REPORT_INTERVAL_MS)
  expect(ofFirstReplica()).toHaveLength(REPORTS_BURST + intervals)
  await pass(s, REPORT_INTERVAL_MS)
  expect(ofFirstReplica().reduce((sum, { fields }) => sum + (fields.hints ?? 0), 0)).toBe(20)

  while (ofFirstReplica().length <= REPAIR_EVENTS_MAX) {
    await deliverOne('kettle')
    await pass(s, REPORT_INTERVAL_MS)
  }
  const kinds = (await eventsOf(s, s.r0)).map(({ kind }) => kind)
  expect([kinds[0], kinds.filter((kind) => kind === 'repair').length]).toEqual(['started', REPAIR_EVENTS_MAX])
})

test('the status of every member warns once while a repair is paused or a link has a fault', async () => {
  const { s } = await begin()
  const expectWarnings = async (...parts: string[]): Promise<void> => {
    for (const host of s.cluster.hosts) {
      let warnings: readonly string[] | undefined
      void nodeOf(host)
        .status.pollCluster()
        .then((status) => (warnings = status.warnings))
      await s.until(() => warnings !== undefined)
      expect(warnings).toEqual(parts.map((part): unknown => expect.stringContaining(part)))
    }
  }
  const setLinks = (faults: Partial<DevLinks>): void => {
    for (const host of s.cluster.hosts) nodeOf(host).devLinks!({ cut: [], delayMs: 0, dropRate: 0, ...faults })
  }
  await expectWarnings()
  nodeOf(s.r0).devRepair!.set({ handoff: true, antiEntropy: false })
  await expectWarnings('has paused anti-entropy.')
  setAll(s, PAUSED)
  setLinks({ cut: [['node-2', 'node-0']] })
  await expectWarnings('has paused hinted handoff and anti-entropy.', 'has cut the link node-0 ↔ node-2.')
  setAll(s, { handoff: true, antiEntropy: true })
  setLinks({ delayMs: 5, dropRate: 0.07 })
  await expectWarnings('delays all links by 5 ms, and drops 7% of')
  setLinks({})
  await expectWarnings()
})
