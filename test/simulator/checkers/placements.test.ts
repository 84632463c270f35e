// How far two members may be apart in a transition, and who may drop a partition.

import { expect, test } from 'vitest'
import { Transitions } from '../../../src/core/membership/transitions.ts'
import { checkDrop, checkPlacements } from '../../../src/simulator/checkers/placements.ts'
import { Scene } from './scene.ts'

const byAll = (from: Transitions): Transitions => from.parties.reduce((now, name) => now.say(name), from)

const founded = Transitions.founded({ holders: [0, 1, 2].map((i) => ({ name: `node-${i}`, weight: 1, zone: '' })) })
const gathering = founded.propose('node-0', { type: 'set', name: 'node-2', weight: 2, zone: '' })
const switching = byAll(gathering)
const settled = byAll(switching)
const withoutIt = byAll(byAll(founded.propose('node-0', { type: 'remove', name: 'node-1', isForced: false })))

async function judged(ahead: Transitions, behind: Transitions, isWiped = false): Promise<string[]> {
  const scene = await Scene.open()
  for (const name of ['node-0', 'node-2'])
    Object.assign(scene.rooms(name).membership, { table: { transitions: ahead } })
  Object.assign(scene.rooms('node-1').membership, { table: { transitions: behind } })
  if (isWiped) scene.world.cluster.host('node-1').disk.wipe()
  checkPlacements(scene.world)
  return [...new Set(scene.guarantees)]
}

test('one step apart', async () => {
  expect(await judged(gathering, founded)).toEqual([])
  expect(await judged(switching, gathering)).toEqual([])
  expect(await judged(settled, switching)).toEqual([])
})

test('G12: one has settled, and the other has not heard that all agreed', async () => {
  expect(await judged(settled, gathering)).toEqual(['G12'])
  expect(await judged(settled, founded)).toEqual(['G12'])
})

test('nobody waits for who is removed', async () => expect(await judged(withoutIt, founded)).toEqual([]))
test('who has lost his disk may know less', async () => expect(await judged(settled, gathering, true)).toEqual([]))

test('G12: a home drops a partition; whoever is none may', async () => {
  const scene = await Scene.open({ nodes: 5 })
  const { world, homes, key } = scene
  for (const host of world.cluster.hosts) if (!homes.includes(host)) checkDrop(world, host, key.partition)
  expect(scene.guarantees).toEqual([])
  for (const home of homes.slice(0, 1)) checkDrop(world, home, key.partition)
  expect(scene.guarantees).toEqual(['G12'])
})
