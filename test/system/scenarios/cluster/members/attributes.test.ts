// What the weight and zone in a node's settings do to the ring, and that omitting them does nothing.

import { expect, test } from 'vitest'
import type { Change } from '../../../../../src/core/membership/changes.ts'
import type { NodeOptions } from '../../../../../src/server/node/options.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { configure, nodeOf, Scenario } from '../scenario.ts'

type Settings = Pick<NodeOptions, 'weight' | 'zone' | 'omitted'>

const NEITHER: Settings = { weight: 1, zone: null, omitted: ['weight'] }
const BOTH: Settings = { weight: 2, zone: 'a', omitted: [] }
/** The defaults of each member under `--processes`. */
const ofProcesses = (count: number, zone: string): Settings => ({
  weight: 1 / count,
  zone,
  omitted: ['weight', 'zone'],
})

const transitionsOf = (s: Scenario) => s.r0.node!.components!.membership.table!.transitions
const inRing = (s: Scenario, { name }: Host) => transitionsOf(s).next.ringMembers.find((one) => one.name === name)

async function settle(s: Scenario): Promise<void> {
  await s.cluster.time.runFor(5000)
  await s.until(() => !s.cluster.isChanging)
}

async function restartWith(s: Scenario, settings: Settings, isWiped = false): Promise<void> {
  await s.kill(s.r1)
  if (isWiped) s.r1.disk.wipe()
  configure(s.r1, settings)
  await s.restart(s.r1)
  await settle(s)
}

async function request(s: Scenario, change: Change): Promise<void> {
  expect(await s.cluster.time.runToCompletion(nodeOf(s.r0).changeMembers([change], true))).toMatchObject({ type: 'ok' })
}

async function set(s: Scenario, weight: number, zone: string): Promise<void> {
  await request(s, { type: 'set', name: s.r1.name, weight, zone })
  await settle(s)
}

async function beginWith(settings: Settings): Promise<Scenario> {
  const s = await Scenario.begin({ nodes: 4 })
  await restartWith(s, settings)
  return s
}

test.for([
  ['its directory', NEITHER, false],
  ['an empty directory', NEITHER, true],
  ['the defaults of two processes', ofProcesses(2, 'host'), false],
] as const)('a restart without a weight and a zone, and with %s, begins no change', async ([, settings, isWiped]) => {
  const s = await beginWith(BOTH)
  const layouts = transitionsOf(s).layouts.length
  await restartWith(s, settings, isWiped)
  await restartWith(s, settings)
  await restartWith(s, BOTH)
  expect(inRing(s, s.r1)).toMatchObject({ weight: 2, zone: 'a' })
  expect(transitionsOf(s).layouts).toHaveLength(layouts)
})

test('a restart that changes one attribute keeps the other as an operator has set it', async () => {
  const s = await beginWith(BOTH)
  await set(s, 3, 'b')
  await restartWith(s, BOTH)
  expect(inRing(s, s.r1)).toMatchObject({ weight: 3, zone: 'b' })
  await restartWith(s, { ...NEITHER, zone: 'c' })
  expect(inRing(s, s.r1)).toMatchObject({ weight: 3, zone: 'c' })
  await restartWith(s, { weight: 1, zone: null, omitted: [] })
  expect(inRing(s, s.r1)).toMatchObject({ weight: 1, zone: 'c' })
  await set(s, 1, '')
  await restartWith(s, NEITHER)
  expect(inRing(s, s.r1)).toMatchObject({ weight: 1, zone: '' })
})

test('a restart with a new weight keeps the zone that was set while the member was down', async () => {
  const s = await beginWith(BOTH)
  await s.kill(s.r1)
  await request(s, { type: 'set', name: s.r1.name, weight: 2, zone: 'b' })
  configure(s.r1, { weight: 3, zone: null })
  await s.restart(s.r1)
  await settle(s)
  expect(inRing(s, s.r1)).toMatchObject({ zone: 'b' })
})

test('a new weight survives a crash before it is proposed', async () => {
  const s = await beginWith(BOTH)
  await s.cutOff(s.r1)
  await s.kill(s.r1)
  configure(s.r1, { weight: 3, zone: null })
  await s.restartAlone(s.r1)
  await s.cluster.time.runFor(5000)
  await s.kill(s.r1)
  await s.restart(s.r1)
  await settle(s)
  expect(inRing(s, s.r1)).toMatchObject({ weight: 3, zone: 'a' })
})

test('a member that has the defaults follows them when its number of processes changes', async () => {
  const s = await Scenario.begin({ nodes: 4 })
  const zone = s.r1.name
  await restartWith(s, ofProcesses(2, zone))
  expect(inRing(s, s.r1)).toMatchObject({ weight: 0.5, zone })
  await restartWith(s, NEITHER)
  expect(inRing(s, s.r1)).toMatchObject({ weight: 1, zone })
})

test.for([
  ['omits', NEITHER, { weight: 2, zone: 'a' }],
  ['gives', { weight: 1, zone: 'b', omitted: [] }, { weight: 1, zone: 'b' }],
] as const)(
  'a replacement takes the weight and zone of the replaced member only if it has none: one that %s them',
  async ([, settings, expected]) => {
    const s = await beginWith(BOTH)
    const added = s.cluster.add()
    await request(s, { type: 'leave', name: s.r1.name, replacement: added.name })
    configure(added, settings)
    s.cluster.start(added)
    await s.until(() => inRing(s, s.r1) === undefined)
    await settle(s)
    expect(inRing(s, added)).toMatchObject(expected)
  },
)
