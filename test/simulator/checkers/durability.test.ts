// At the acknowledgement W nodes hold the write: in memory by their own word, on their disks by the bytes there.

import { describe, expect, test } from 'vitest'
import { Durability } from '../../../src/simulator/checkers/durability.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { type WriteAnswerReported, writeOf } from './outcomes.ts'
import { Scene, type SceneOptions, type Reported } from './scene.ts'

async function judged(
  hold: (scene: Scene, reported: Reported, primaries: readonly Host[]) => void | Promise<void>,
  options: SceneOptions = {},
  answer: WriteAnswerReported = {},
): Promise<string[]> {
  const scene = await Scene.open({ nodes: 5, ...options })
  const reported = scene.write('a')
  await hold(scene, reported, scene.primaries)
  const durability = new Durability(scene.world)
  durability.check(writeOf(scene, reported, { startedAt: 10, ...answer }))
  await durability.finish()
  return scene.guarantees
}

const stored =
  (count: number) =>
  (scene: Scene, reported: Reported, primaries: readonly Host[]): Promise<void> =>
    scene.store(reported, primaries.slice(0, count))

function hint(scene: Scene, { version, seen }: Reported, at: Host, target: string): void {
  const keyState = { versions: [version], seen, tokenTombstones: [] }
  scene.components(at.name).storage.hints.add(target, scene.key, 'siblings', keyState)
}

function fallbackOf({ world, primaries }: Scene): Host {
  return world.cluster.hosts.find((host) => !primaries.includes(host)) as Host
}

describe('in memory', () => {
  test('W homes hold it', async () => expect(await judged(stored(2))).toEqual([]))
  test('G1: fewer do', async () => expect(await judged(stored(1))).toEqual(['G1']))
  test('G1: nobody does', async () => expect(await judged(stored(0))).toEqual(['G1']))
  test('the W that was asked for counts', async () => {
    expect(await judged(stored(1), {}, { receipt: { required: 1 } })).toEqual([])
    expect(await judged(stored(2), {}, { receipt: { required: 3 } })).toEqual(['G1'])
  })

  test('a hint is a copy, at whatever node', async () =>
    expect(
      await judged(async (scene, reported, primaries) => {
        await scene.store(reported, primaries.slice(0, 1))
        hint(scene, reported, fallbackOf(scene), primaries[1]?.name ?? '')
      }),
    ).toEqual([]))

  test('G1: a hint beside the record on one node is no second copy', async () =>
    expect(
      await judged(async (scene, reported, primaries) => {
        await scene.store(reported, primaries.slice(0, 1))
        hint(scene, reported, primaries[0] as Host, primaries[1]?.name ?? '')
      }),
    ).toEqual(['G1']))

  test('G1: a record at a node that is no home is no copy', async () =>
    expect(
      await judged(async (scene, reported, primaries) => {
        await scene.store(reported, [...primaries.slice(0, 1), fallbackOf(scene)])
      }),
    ).toEqual(['G1']))

  test('who superseded it meanwhile knows it', async () =>
    expect(
      await judged(async (scene, reported, primaries) => {
        await scene.store(reported, primaries.slice(0, 2))
        await scene.store(scene.write('b', { on: [reported] }), primaries.slice(0, 2))
      }),
    ).toEqual([]))

  test('a run that ended since counts; one that ended before only for a retry', async () => {
    const ended = (at: number) => async (scene: Scene, reported: Reported, primaries: readonly Host[]) => {
      await scene.store(reported, primaries.slice(0, 2))
      const [first] = primaries as [Host]
      first.departed.push({ storage: scene.components(first.name).storage, at, dataLosses: 0 })
      first.node = null
    }
    expect(await judged(ended(10))).toEqual([])
    expect(await judged(ended(9))).toEqual(['G1'])
    expect(await judged(ended(9), {}, { options: { idempotencyKey: 'order 41' } })).toEqual([])
  })

  test('G1: two runs of one host are one node', async () =>
    expect(
      await judged(async (scene, reported, primaries) => {
        await scene.store(reported, primaries.slice(0, 1))
        const [first] = primaries as [Host]
        first.departed.push({ storage: scene.components(first.name).storage, at: 10, dataLosses: 0 })
      }),
    ).toEqual(['G1']))

  test.for([
    ['a disk is from the past', (scene: Scene): void => void (scene.world.disksTrusted = false)],
    ['a copy is known to be lost', (scene: Scene): void => void (scene.key.suspended = true)],
  ] as const)('while %s nothing is judged', async ([, bend]) => expect(await judged(bend)).toEqual([]))
})

describe('on disk', () => {
  /** As the homes would: the writes wait for the disk, unless told not to. */
  const written =
    (count: number, synced: boolean) => async (scene: Scene, reported: Reported, primaries: readonly Host[]) => {
      const { time } = scene.world.cluster
      await scene.store(reported, primaries.slice(0, count))
      for (const { name } of primaries.slice(0, count)) {
        const { storage } = scene.components(name)
        if (synced) await time.runToCompletion(storage.synced(storage.lastLsn))
        else expect(storage.syncedLsn).toBeLessThan(storage.lastLsn)
      }
    }
  const disks = { disks: true }

  test('synced by W homes', async () => expect(await judged(written(2, true), disks)).toEqual([]))
  test('G1: in the memory of W homes, and in no bytes that a power cut leaves', async () =>
    expect(await judged(written(3, false), disks)).toEqual(['G1']))
  test('a bucket that promises memory only', async () =>
    expect(await judged(written(2, false), { ...disks, bucket: { durability: 'memory' } })).toEqual([]))
  test('G1: that much it does promise', async () =>
    expect(await judged(written(1, false), { ...disks, bucket: { durability: 'memory' } })).toEqual(['G1']))
  test('nodes without disks promise memory only', async () =>
    expect(await judged(written(2, false), { ...disks, plan: { memory: true } })).toEqual([]))

  test('a home whose disk was destroyed after it had acknowledged', async () => {
    const ended =
      (diskFault: (host: Host) => void) => async (scene: Scene, reported: Reported, primaries: readonly Host[]) => {
        await written(2, false)(scene, reported, primaries)
        const [first] = primaries as [Host]
        first.departed.push({
          storage: scene.components(first.name).storage,
          at: 10,
          dataLosses: first.disk.dataLosses,
        })
        first.node = null
        diskFault(first)
      }
    const wiped = ended(({ disk }) => disk.wipe())
    // Seed 4375.
    const rolledBack = ended(({ disk }) => disk.rollBack(disk.syncedImage()))
    const unaffected = ended(() => {})
    expect(await judged(wiped, disks)).toEqual([])
    expect(await judged(rolledBack, disks)).toEqual([])
    expect(await judged(unaffected, disks)).toEqual(['G1'])
  })

  test('G1: a hint that was not synced', async () => {
    const hinted = (synced: boolean) => async (scene: Scene, reported: Reported, primaries: readonly Host[]) => {
      const fallback = fallbackOf(scene)
      await written(1, true)(scene, reported, primaries)
      hint(scene, reported, fallback, primaries[1]?.name ?? '')
      const { storage } = scene.components(fallback.name)
      if (synced) await scene.world.cluster.time.runToCompletion(storage.synced(storage.lastLsn))
    }
    expect(await judged(hinted(true), disks)).toEqual([])
    expect(await judged(hinted(false), disks)).toEqual(['G1'])
  })

  test('the platters themselves are looked at: a storage that says "synced" of what it only wrote is found out', async () => {
    const scene = await Scene.open({ nodes: 5, disks: true })
    const durability = new Durability(scene.world)
    const reported = scene.write('a')
    await scene.store(reported, scene.primaries)
    for (const { name } of scene.primaries) {
      const { storage } = scene.components(name)
      Object.defineProperty(storage, 'syncedLsn', { get: () => storage.lastLsn })
    }
    // A part of the acknowledgements is a sample.
    for (let i = 0; i < 200; i++) durability.check(writeOf(scene, reported))
    expect(scene.found).toEqual([])
    await durability.finish()
    expect(scene.guarantees).toContain('G1')
    expect(new Set(scene.guarantees)).toEqual(new Set(['G1']))
  })

  test('and samples of what was synced are found whole', async () => {
    const scene = await Scene.open({ nodes: 5, disks: true })
    const durability = new Durability(scene.world)
    const reported = scene.write('a')
    await written(3, true)(scene, reported, scene.primaries)
    for (let i = 0; i < 200; i++) durability.check(writeOf(scene, reported))
    await durability.finish()
    expect(scene.found).toEqual([])
  })
})
