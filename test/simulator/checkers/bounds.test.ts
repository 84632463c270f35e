// Gauges of each node, held against their bounds.

import { describe, expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { writeKeyState } from '../../../src/core/causality/key-state.ts'
import { checkBounds } from '../../../src/simulator/checkers/bounds.ts'
import { SimulatedProcess } from '../../../src/simulator/simulated-process.ts'
import { ACTOR, Scene, type Components } from './scene.ts'

const MEBIBYTE = 1 << 20

async function judged(
  bend: (components: Components, scene: Scene) => void | Promise<void>,
  plan: { hintBytesMax?: number } = {},
): Promise<string[]> {
  const scene = await Scene.open({ plan: { hintBytesMax: MEBIBYTE, ...plan } })
  await bend(scene.components('node-1'), scene)
  checkBounds(scene.world)
  for (const { what } of scene.found) expect(what).toContain('node-1')
  return scene.guarantees
}

const status = (pendingBytes: number, inFlight: number) => (components: Components) => {
  components.links.status = () => [{ member: 'node-2', pendingBytes, inFlight }]
}

function hint(components: Components, scene: Scene): void {
  const { version, seen } = scene.write('a')
  components.storage.hints.add('node-2', scene.key, 'siblings', writeKeyState(version, seen, []))
}

/** Every other dot up to 2 · count. */
function gaps(count: number): DotSet {
  const set = DotSet.empty()
  for (let i = 1; i <= count; i++) set.add({ actor: ACTOR, counter: 2 * i })
  return set
}

test('nothing is waiting', async () => expect(await judged(() => {})).toEqual([]))
test('a node without rooms has no gauges', async () =>
  expect(
    await judged((components, scene) => {
      status(1 << 30, 0)(components)
      scene.world.cluster.host('node-1').node = null
    }),
  ).toEqual([]))

test('hints within their budget', async () => expect(await judged(hint)).toEqual([]))
test('G14: hints beyond it', async () => expect(await judged(hint, { hintBytesMax: 10 })).toEqual(['G14']))

// Found by seed 82136.
test('damage brings back hints that were delivered', async () =>
  expect(
    await judged(
      (components, scene) => {
        hint(components, scene)
        scene.world.cluster.host('node-1').disk.counters.bitRot++
      },
      { hintBytesMax: 10 },
    ),
  ).toEqual([]))

test('1.5 MiB and 150 questions on one link', async () => expect(await judged(status(1.5 * MEBIBYTE, 150))).toEqual([]))
test('G14: more bytes waiting for a member', async () =>
  expect(await judged(status(1.5 * MEBIBYTE + 1, 0))).toEqual(['G14']))
test('G14: more questions', async () => expect(await judged(status(0, 151))).toEqual(['G14']))

test('G14: bytes waiting for the disk', async () =>
  expect(
    await judged((components) => {
      const { storage } = components
      const stats = { ...storage.stats, pendingBytes: 1.5 * MEBIBYTE + 1 }
      components.storage = Object.create(storage, { stats: { value: stats } }) as Components['storage']
      Object.defineProperties(components.storage, {
        hints: { value: storage.hints },
        partitions: { value: () => storage.partitions() },
        clockOf: { value: (partition: number) => storage.clockOf(partition) },
      })
    }),
  ).toEqual(['G14']))

describe.each([
  { isClosed: true, found: [] },
  { isClosed: false, found: ['G14'] },
])('descriptors, closed again: $isClosed', ({ isClosed, found }) => {
  test.each(['files', 'connections'])('fifty %s', async (kind) => {
    const guarantees = await judged(async (_, { world: { cluster } }) => {
      const { time, network } = cluster
      const host = cluster.host('node-1')
      host.process = new SimulatedProcess(time, host.name)
      const [disk, transport] = [host.disk.attach(host.process), network.transport(host.name, host.process)]
      await time.runToCompletion(
        network.transport('other', new SimulatedProcess(time, 'other')).listen('other:1', () => {}),
      )
      for (let i = 0; i < 50; i++) {
        const opened =
          kind === 'files'
            ? await time.runToCompletion(disk.open(`file-${i}`, 'create'))
            : await time.runToCompletion(transport.connect('other:1', 1000))
        if (isClosed) await time.runToCompletion(Promise.resolve(opened.close()))
      }
    })
    expect(guarantees).toEqual(found)
  })
})

test('a clock of 200 intervals', async () =>
  expect(await judged((components, { key }) => void components.storage.joinClock(key.partition, gaps(200)))).toEqual(
    [],
  ))
test('G14: of more', async () =>
  expect(await judged((components, { key }) => void components.storage.joinClock(key.partition, gaps(201)))).toEqual([
    'G14',
  ]))
