// Tests the durability checker (G1): when a write is acknowledged, W nodes hold it. Copies in memory are checked
// through the node's storage, and durable copies also through the bytes on disk.

import { describe, expect, test } from 'vitest'
import { Durability } from '../../../src/simulator/checkers/disks/durability.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { type WriteAnswerSpec, writeOf } from './outcomes.ts'
import { Scene, type SceneOptions, type StagedWrite } from './scene.ts'

async function runChecker(
  hold: (scene: Scene, staged: StagedWrite, primaries: readonly Host[]) => void | Promise<void>,
  options: SceneOptions = {},
  answer: WriteAnswerSpec = {},
): Promise<string[]> {
  const scene = await Scene.open({ nodes: 5, ...options })
  const staged = scene.write('a')
  await hold(scene, staged, scene.primaries)
  const durability = new Durability(scene.world)
  durability.check(writeOf(scene, staged, { startedAt: 10, ...answer }))
  await durability.finish()
  return scene.guarantees
}

const stored =
  (count: number) =>
  (scene: Scene, staged: StagedWrite, primaries: readonly Host[]): Promise<void> =>
    scene.store(staged, primaries.slice(0, count))

function hint(scene: Scene, { version, seen }: StagedWrite, at: Host, target: string): void {
  const keyState = { versions: [version], seen, tokenTombstones: [] }
  scene.components(at.name).storage.hints.add(target, scene.key, 'siblings', keyState)
}

function fallbackOf({ world, primaries }: Scene): Host {
  return world.cluster.hosts.find((host) => !primaries.includes(host)) as Host
}

describe('in memory', () => {
  test('passes if W primary replicas hold the write', async () => expect(await runChecker(stored(2))).toEqual([]))
  test('G1: fewer than W hold it', async () => expect(await runChecker(stored(1))).toEqual(['G1']))
  test('G1: no node holds it', async () => expect(await runChecker(stored(0))).toEqual(['G1']))
  test('the check uses the W of the request', async () => {
    expect(await runChecker(stored(1), {}, { receipt: { required: 1 } })).toEqual([])
    expect(await runChecker(stored(2), {}, { receipt: { required: 3 } })).toEqual(['G1'])
  })

  test('only a cache may forget a retried write, and only one that was replaced', async () => {
    const retry = { guarantee: 'eventual', options: { idempotencyKey: 'once' } } as const
    const cache = { bucket: { conflict: 'lww', eviction: true } } as const
    const replaced = (scene: Scene, staged: StagedWrite, primaries: readonly Host[]) =>
      scene.store(scene.write('b', { on: [staged] }), primaries.slice(0, 1))
    expect(await runChecker(replaced, cache, retry)).toEqual([])
    expect(await runChecker(replaced, cache)).toEqual(['G1'])
    expect(await runChecker(replaced, { bucket: { conflict: 'lww' } }, retry)).toEqual(['G1'])
    expect(await runChecker(stored(1), cache, retry)).toEqual(['G1'])
  })

  test('a hint on a fallback counts as a copy', async () =>
    expect(
      await runChecker(async (scene, staged, primaries) => {
        await scene.store(staged, primaries.slice(0, 1))
        hint(scene, staged, fallbackOf(scene), primaries[1]?.name ?? '')
      }),
    ).toEqual([]))

  test('G1: a hint and a record on the same node count as one copy', async () =>
    expect(
      await runChecker(async (scene, staged, primaries) => {
        await scene.store(staged, primaries.slice(0, 1))
        hint(scene, staged, primaries[0] as Host, primaries[1]?.name ?? '')
      }),
    ).toEqual(['G1']))

  test('G1: a record on a node that is not a primary replica does not count', async () =>
    expect(
      await runChecker(async (scene, staged, primaries) => {
        await scene.store(staged, [...primaries.slice(0, 1), fallbackOf(scene)])
      }),
    ).toEqual(['G1']))

  test('a replica on which the write has since been superseded counts', async () =>
    expect(
      await runChecker(async (scene, staged, primaries) => {
        await scene.store(staged, primaries.slice(0, 2))
        await scene.store(scene.write('b', { on: [staged] }), primaries.slice(0, 2))
      }),
    ).toEqual([]))

  test('a process that exited after the request began counts, and an earlier one counts only for a retry', async () => {
    const ended = (at: number) => async (scene: Scene, staged: StagedWrite, primaries: readonly Host[]) => {
      await scene.store(staged, primaries.slice(0, 2))
      const [first] = primaries as [Host]
      first.departed.push({ storage: scene.components(first.name).storage, at, dataLosses: 0 })
      first.node = null
    }
    expect(await runChecker(ended(10))).toEqual([])
    expect(await runChecker(ended(9))).toEqual(['G1'])
    expect(await runChecker(ended(9), {}, { options: { idempotencyKey: 'order 41' } })).toEqual([])
  })

  test('G1: two processes of one host count as one node', async () =>
    expect(
      await runChecker(async (scene, staged, primaries) => {
        await scene.store(staged, primaries.slice(0, 1))
        const [first] = primaries as [Host]
        first.departed.push({ storage: scene.components(first.name).storage, at: 10, dataLosses: 0 })
      }),
    ).toEqual(['G1']))

  test.for([
    ['a disk has been rolled back', (scene: Scene): void => void (scene.world.disksTrusted = false)],
    ['a copy is known to be lost', (scene: Scene): void => void (scene.key.suspended = true)],
  ] as const)('nothing is checked if %s', async ([, alter]) => expect(await runChecker(alter)).toEqual([]))
})

describe('on disk', () => {
  /** Stores the write on the first `count` primary replicas, and waits for the fsync if `synced` is set. */
  const written =
    (count: number, synced: boolean) => async (scene: Scene, staged: StagedWrite, primaries: readonly Host[]) => {
      const { time } = scene.world.cluster
      await scene.store(staged, primaries.slice(0, count))
      for (const { name } of primaries.slice(0, count)) {
        const { storage } = scene.components(name)
        if (synced) await time.runToCompletion(storage.synced(storage.lastLsn))
        else expect(storage.syncedLsn).toBeLessThan(storage.lastLsn)
      }
    }
  const disks = { disks: true }

  test('passes if W primary replicas have made the write durable', async () =>
    expect(await runChecker(written(2, true), disks)).toEqual([]))
  test('G1: the write is only in memory, so a power cut would lose it', async () =>
    expect(await runChecker(written(3, false), disks)).toEqual(['G1']))
  test('a bucket with memory durability needs no fsync', async () =>
    expect(await runChecker(written(2, false), { ...disks, bucket: { durability: 'memory' } })).toEqual([]))
  test('G1: a bucket with memory durability still needs W copies', async () =>
    expect(await runChecker(written(1, false), { ...disks, bucket: { durability: 'memory' } })).toEqual(['G1']))
  test('nodes without disks need only copies in memory', async () =>
    expect(await runChecker(written(2, false), { ...disks, plan: { memory: true } })).toEqual([]))

  test('a replica whose disk was wiped or rolled back after it acknowledged still counts', async () => {
    const ended =
      (diskFault: (host: Host) => void) => async (scene: Scene, staged: StagedWrite, primaries: readonly Host[]) => {
        await written(2, false)(scene, staged, primaries)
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
    const rolledBack = ended(({ disk }) => disk.rollBack(disk.syncedImage()))
    const unaffected = ended(() => {})
    expect(await runChecker(wiped, disks)).toEqual([])
    expect(await runChecker(rolledBack, disks)).toEqual([])
    expect(await runChecker(unaffected, disks)).toEqual(['G1'])
  })

  test('G1: a hint that is not yet durable does not count', async () => {
    const hinted = (synced: boolean) => async (scene: Scene, staged: StagedWrite, primaries: readonly Host[]) => {
      const fallback = fallbackOf(scene)
      await written(1, true)(scene, staged, primaries)
      hint(scene, staged, fallback, primaries[1]?.name ?? '')
      const { storage } = scene.components(fallback.name)
      if (synced) await scene.world.cluster.time.runToCompletion(storage.synced(storage.lastLsn))
    }
    expect(await runChecker(hinted(true), disks)).toEqual([])
    expect(await runChecker(hinted(false), disks)).toEqual(['G1'])
  })

  test('G1: the disk image exposes a storage that claims an fsync that it has not done', async () => {
    const scene = await Scene.open({ nodes: 5, disks: true })
    const durability = new Durability(scene.world)
    const staged = scene.write('a')
    await scene.store(staged, scene.primaries)
    for (const { name } of scene.primaries) {
      const { storage } = scene.components(name)
      Object.defineProperty(storage, 'syncedLsn', { get: () => storage.lastLsn })
    }
    // Only a sample of the acknowledgements is checked against the disk image.
    for (let i = 0; i < 200; i++) durability.check(writeOf(scene, staged))
    expect(scene.found).toEqual([])
    await durability.finish()
    expect(scene.guarantees).toContain('G1')
    expect(new Set(scene.guarantees)).toEqual(new Set(['G1']))
  })

  test('sampled disk images pass if the write is durable', async () => {
    const scene = await Scene.open({ nodes: 5, disks: true })
    const durability = new Durability(scene.world)
    const staged = scene.write('a')
    await written(3, true)(scene, staged, scene.primaries)
    for (let i = 0; i < 200; i++) durability.check(writeOf(scene, staged))
    await durability.finish()
    expect(scene.found).toEqual([])
  })
})
