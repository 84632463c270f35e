// How far two members may be apart in a transition, and who may drop a partition.

import { expect, test } from 'vitest'
import { Transitions } from '../../../src/core/membership/transitions.ts'
import { checkDrop, checkPlacements } from '../../../src/simulator/checkers/placements.ts'
import { Scene } from './scene.ts'

const byAll = (from: Transitions): Transitions => from.participants.reduce((now, name) => now.acknowledge(name), from)

const formed = Transitions.formed({ ringMembers: [0, 1, 2].map((i) => ({ name: `node-${i}`, weight: 1, zone: '' })) })
const streaming = formed.propose('node-0', { type: 'set', name: 'node-2', weight: 2, zone: '' })
const cutover = byAll(streaming)
const stable = byAll(cutover)
const withoutIt = byAll(byAll(formed.propose('node-0', { type: 'remove', name: 'node-1', isForced: false })))

async function judged(ahead: Transitions, behind: Transitions, isWiped = false): Promise<string[]> {
  const scene = await Scene.open()
  for (const name of ['node-0', 'node-2'])
    Object.assign(scene.components(name).membership, { table: { transitions: ahead } })
  Object.assign(scene.components('node-1').membership, { table: { transitions: behind } })
  if (isWiped) scene.world.cluster.host('node-1').disk.wipe()
  checkPlacements(scene.world)
  return [...new Set(scene.guarantees)]
}

test('one step apart', async () => {
  expect(await judged(streaming, formed)).toEqual([])
  expect(await judged(cutover, streaming)).toEqual([])
  expect(await judged(stable, cutover)).toEqual([])
})

test('G12: one has settled, and the other has not heard that all agreed', async () => {
  expect(await judged(stable, streaming)).toEqual(['G12'])
  expect(await judged(stable, formed)).toEqual(['G12'])
})

test('nobody waits for who is removed', async () => expect(await judged(withoutIt, formed)).toEqual([]))
test('who has lost his disk may know less', async () => expect(await judged(stable, streaming, true)).toEqual([]))

test('G12: a home drops a partition; whoever is none may', async () => {
  const scene = await Scene.open({ nodes: 5 })
  const { world, primaries, key } = scene
  for (const host of world.cluster.hosts) if (!primaries.includes(host)) checkDrop(world, host, key.partition)
  expect(scene.guarantees).toEqual([])
  for (const primary of primaries.slice(0, 1)) checkDrop(world, primary, key.partition)
  expect(scene.guarantees).toEqual(['G12'])
})
