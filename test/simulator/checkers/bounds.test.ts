// Tests the checker that compares each node's resource use with its limits (G14).

import { describe, expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { writeKeyState } from '../../../src/core/causality/key-state.ts'
import { checkBounds } from '../../../src/simulator/checkers/replication/bounds.ts'
import { SimulatedProcess } from '../../../src/simulator/machines/simulated-process.ts'
import { ACTOR, Scene, type Components } from './scene.ts'

const MEBIBYTE = 1 << 20

async function runChecker(
  alter: (components: Components, scene: Scene) => void | Promise<void>,
  plan: { hintBytesMax?: number } = {},
): Promise<string[]> {
  const scene = await Scene.open({ plan: { hintBytesMax: MEBIBYTE, ...plan } })
  await alter(scene.components('node-1'), scene)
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

/** Returns a set of `count` intervals: the even counters up to 2 · count. */
function gaps(count: number): DotSet {
  const set = DotSet.empty()
  for (let i = 1; i <= count; i++) set.add({ actor: ACTOR, counter: 2 * i })
  return set
}

test('an idle node passes', async () => expect(await runChecker(() => {})).toEqual([]))
test('a node that is down is not checked', async () =>
  expect(
    await runChecker((components, scene) => {
      status(1 << 30, 0)(components)
      scene.world.cluster.host('node-1').node = null
    }),
  ).toEqual([]))

test('hints within the quota pass', async () => expect(await runChecker(hint)).toEqual([]))
test('G14: hints exceed the quota', async () => expect(await runChecker(hint, { hintBytesMax: 10 })).toEqual(['G14']))

test('hints may exceed the quota after corruption, which can bring back delivered hints', async () =>
  expect(
    await runChecker(
      (components, scene) => {
        hint(components, scene)
        scene.world.cluster.host('node-1').disk.counters.bitRot++
      },
      { hintBytesMax: 10 },
    ),
  ).toEqual([]))

test('1.5 MiB and 150 requests pending on one link pass', async () =>
  expect(await runChecker(status(1.5 * MEBIBYTE, 150))).toEqual([]))
test('G14: too many bytes are queued on a link', async () =>
  expect(await runChecker(status(1.5 * MEBIBYTE + 1, 0))).toEqual(['G14']))
test('G14: too many requests are in flight on a link', async () =>
  expect(await runChecker(status(0, 151))).toEqual(['G14']))

test('G14: too many bytes are waiting for the disk', async () =>
  expect(
    await runChecker((components) => {
      const { storage } = components
      const stats = { ...storage.status.stats, pendingBytes: 1.5 * MEBIBYTE + 1 }
      components.storage = Object.create(storage, { status: { value: { stats } } }) as Components['storage']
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
])('leaked descriptors are reported (closed: $isClosed)', ({ isClosed, found }) => {
  test.each(['files', 'connections'])('fifty %s', async (kind) => {
    const guarantees = await runChecker(async (_, { world: { cluster } }) => {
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

test('a clock with 200 intervals passes', async () =>
  expect(
    await runChecker((components, { key }) => void components.storage.joinClock(key.partition, gaps(200))),
  ).toEqual([]))
test('G14: a clock has more than 200 intervals', async () =>
  expect(
    await runChecker((components, { key }) => void components.storage.joinClock(key.partition, gaps(201))),
  ).toEqual(['G14']))
