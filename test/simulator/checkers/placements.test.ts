// Tests the placement checker (G12): how far apart members may be in a membership change, and which nodes may drop a
// partition.

import { expect, test } from 'vitest'
import { Transitions } from '../../../src/core/membership/transitions.ts'
import { checkDrop, checkPlacements } from '../../../src/simulator/checkers/replication/placements.ts'
import { Scene } from './scene.ts'

const byAll = (from: Transitions): Transitions => from.participants.reduce((now, name) => now.acknowledge(name), from)

const formed = Transitions.formed({ ringMembers: [0, 1, 2].map((i) => ({ name: `node-${i}`, weight: 1, zone: '' })) })
const streaming = formed.propose('node-0', { type: 'set', name: 'node-2', weight: 2, zone: '' })
const cutover = byAll(streaming)
const stable = byAll(cutover)
const withoutIt = byAll(byAll(formed.propose('node-0', { type: 'remove', name: 'node-1', isForced: false })))

async function runChecker(ahead: Transitions, behind: Transitions, isWiped = false): Promise<string[]> {
  const scene = await Scene.open()
  for (const name of ['node-0', 'node-2'])
    Object.assign(scene.components(name).membership, { table: { transitions: ahead } })
  Object.assign(scene.components('node-1').membership, { table: { transitions: behind } })
  if (isWiped) scene.world.cluster.host('node-1').disk.wipe()
  checkPlacements(scene.world)
  return [...new Set(scene.guarantees)]
}

test('members may be one step apart', async () => {
  expect(await runChecker(streaming, formed)).toEqual([])
  expect(await runChecker(cutover, streaming)).toEqual([])
  expect(await runChecker(stable, cutover)).toEqual([])
})

test('G12: one member has committed a change while another has not reached cutover', async () => {
  expect(await runChecker(stable, streaming)).toEqual(['G12'])
  expect(await runChecker(stable, formed)).toEqual(['G12'])
})

test('a removed member may lag behind', async () => expect(await runChecker(withoutIt, formed)).toEqual([]))
test('a member that lost its disk may lag behind', async () =>
  expect(await runChecker(stable, streaming, true)).toEqual([]))

test('G12: a primary replica drops its partition, which only other nodes may do', async () => {
  const scene = await Scene.open({ nodes: 5 })
  const { world, primaries, key } = scene
  for (const host of world.cluster.hosts) if (!primaries.includes(host)) checkDrop(world, host, key.partition)
  expect(scene.guarantees).toEqual([])
  for (const primary of primaries.slice(0, 1)) checkDrop(world, primary, key.partition)
  expect(scene.guarantees).toEqual(['G12'])
})
