// A request succeeds while enough nodes have been left alone for a while. Which of them were is told here by hand.

import { describe, expect, test } from 'vitest'
import type { Failure } from '../../../src/coordinator/operations.ts'
import { checkAvailability } from '../../../src/simulator/checkers/availability.ts'
import { clockOf, Stability, routeOf } from '../../../src/simulator/stability.ts'
import { failureOf, type FailureReported, quorumNotMet, receiptOf } from './outcomes.ts'
import { Scene, type SceneOptions } from './scene.ts'

const AT = 10_000

interface Stage {
  readonly scene: Scene
  readonly stability: Stability
  /** In the order of their homes; the fallbacks last. */
  readonly names: readonly string[]
}

async function judged(
  reported: FailureReported,
  trouble: (stage: Stage) => void = () => {},
  options: SceneOptions = {},
): Promise<string[]> {
  const scene = await Scene.open({ nodes: 5, plan: { hintBytesMax: 1 << 20, bytesMax: 1 << 26 }, ...options })
  let now = 0
  const stability = new Stability(() => now)
  const primaries = scene.primaries.map(({ name }) => name)
  const others = scene.world.cluster.hosts.map(({ name }) => name).filter((name) => !primaries.includes(name))
  // As in a seed, nothing is said of what was never in trouble.
  for (const name of [...primaries, ...others]) stability.disturb(name)
  now = AT
  trouble({ scene, stability, names: [...primaries, ...others] })
  checkAvailability(scene.world, stability, failureOf(scene, { startedAt: AT, host: primaries[0] ?? '', ...reported }))
  return scene.guarantees
}

const away =
  (...indexes: readonly number[]) =>
  ({ stability, names }: Stage): void => {
    for (const index of indexes) stability.begin(names[index] ?? '')
  }

describe('G11: fails though all is well', () => {
  test.for(['get', 'put', 'delete'] as const)('a %s', async (kind) => expect(await judged({ kind })).toEqual(['G11']))
  test('a coordinator that says it does not serve', async () => {
    const outcome = async (): Promise<Failure> => ({
      type: 'not-serving',
      detail: 'starting',
      receipt: receiptOf(await Scene.open(), 'eventual'),
    })
    expect(await judged({ outcome: await outcome() })).toEqual(['G11'])
  })
  test('one of three homes is away', async () => {
    expect(await judged({ kind: 'get' }, away(2))).toEqual(['G11'])
    expect(await judged({ kind: 'put' }, away(2))).toEqual(['G11'])
  })
})

describe('may fail', () => {
  test('while two of three homes are away, where nobody stands in', async () => {
    expect(await judged({ kind: 'get' }, away(1, 2))).toEqual([])
    expect(await judged({ kind: 'put' }, away(1, 2), { bucket: { sloppy: false } })).toEqual([])
  })

  test('G11: not a sloppy write: two others stand in', async () => {
    expect(await judged({ kind: 'put' }, away(1, 2))).toEqual(['G11'])
    expect(await judged({ kind: 'put', options: { sloppy: false } }, away(1, 2))).toEqual([])
    expect(await judged({ kind: 'put', options: { sloppy: true } }, away(1, 2), { bucket: { sloppy: false } })).toEqual(
      ['G11'],
    )
    expect(await judged({ kind: 'put' }, away(1, 2, 3, 4))).toEqual([])
  })

  test('a DELETE, `latest` and conditions need R homes as well', async () => {
    expect(await judged({ kind: 'delete' }, away(1, 2))).toEqual([])
    expect(await judged({ options: { context: 'latest' } }, away(1, 2))).toEqual([])
    expect(await judged({ options: { precondition: { type: 'none' } } }, away(1, 2))).toEqual([])
  })

  test('at the levels that were asked for', async () => {
    expect(await judged({ kind: 'get', options: { r: 3 } }, away(2))).toEqual([])
    expect(await judged({ kind: 'get', options: { r: 1 } }, away(1, 2))).toEqual(['G11'])
    expect(await judged({ kind: 'put', options: { w: 'all', sloppy: false } }, away(2))).toEqual([])
    expect(await judged({ kind: 'put', options: { w: 1, sloppy: false } }, away(1, 2))).toEqual(['G11'])
    expect(await judged({ kind: 'put', options: { w: 9 } })).toEqual([])
  })

  test('while the coordinator itself is in trouble', async () => expect(await judged({}, away(0))).toEqual([]))
  test('while it does not serve', async () =>
    expect(await judged({}, ({ scene }) => void (scene.primaries[0]!.serving = false))).toEqual([]))
  test('while everything is', async () =>
    expect(await judged({}, ({ stability }) => stability.begin('everything'))).toEqual([]))

  test('while the ways are cut, though all nodes are well', async () => {
    const cut = ({ stability, names: [own = '', ...others] }: Stage): void => {
      for (const other of others) stability.begin(routeOf(own, other))
    }
    expect(await judged({}, cut)).toEqual([])
  })

  test('while the other homes do not serve', async () =>
    expect(
      await judged({ kind: 'get' }, ({ scene }) => {
        for (const primary of scene.primaries.slice(1)) primary.serving = false
      }),
    ).toEqual([]))

  test('for four seconds after a trouble, and no longer', async () => {
    const over = (agoMs: number) => async (): Promise<string[]> => {
      const scene = await Scene.open()
      let now = 0
      const stability = new Stability(() => now)
      for (const { name } of scene.primaries) stability.disturb(name)
      const [own = '', ...others] = scene.primaries.map(({ name }) => name)
      for (const name of others) stability.disturb(routeOf(own, name))
      stability.disturb('everything')
      for (const name of others) stability.begin(name)
      now = AT - agoMs
      for (const name of others) stability.end(name)
      checkAvailability(scene.world, stability, failureOf(scene, { kind: 'get', startedAt: AT, host: own }))
      return scene.guarantees
    }
    expect(await over(3999)()).toEqual([])
    expect(await over(4000)()).toEqual(['G11'])
  })

  test('a read, while homes are filling: they take writes', async () => {
    const scene = await Scene.open({ nodes: 5 })
    const [, ...bootstrapping] = scene.primaries.map(({ name }) => name)
    const bootstrappingAtStart = new Set(bootstrapping)
    expect(await judged({ kind: 'get', bootstrappingAtStart })).toEqual([])
    expect(await judged({ kind: 'put', bootstrappingAtStart, options: { sloppy: false } })).toEqual(['G11'])
  })

  test('a request with less than a second', async () => {
    expect(await judged({ options: { timeoutMs: 999 } })).toEqual([])
    expect(await judged({ options: { timeoutMs: 1000 } })).toEqual(['G11'])
  })

  test('where a home that is there said no to it', async () => {
    const scene = await Scene.open()
    const no = (answer: string): Failure => quorumNotMet(scene, 'write', [{ node: 'node-1', answer }])
    for (const why of ['too-many-siblings', 'clock-ahead', 'idempotency-mismatch'])
      expect(await judged({ outcome: no(`refused:${why}`) })).toEqual([])
    expect(await judged({ outcome: no('failed') })).toEqual(['G11'])
  })

  test('where so many have no room that W do not accept it', async () => {
    const scene = await Scene.open()
    const full = (...nodes: string[]): Failure =>
      quorumNotMet(
        scene,
        'write',
        nodes.map((node) => ({ node, answer: 'refused:storage-full' })),
      )
    const options = { sloppy: false }
    expect(await judged({ outcome: full('node-0', 'node-1'), options })).toEqual([])
    expect(await judged({ outcome: full('node-0'), options })).toEqual(['G11'])
    expect(await judged({ outcome: full('node-0', 'node-1'), options: { sloppy: true } })).toEqual(['G11'])
  })

  test('a write that needs stand-ins, where hints may not fit', async () => {
    expect(await judged({}, away(1, 2), { plan: { hintBytesMax: 2000 } })).toEqual([])
    expect(await judged({}, away(1, 2), { plan: { bytesMax: 12_000 } })).toEqual([])
    expect(await judged({}, away(2), { plan: { hintBytesMax: 2000 } })).toEqual(['G11'])
    expect(await judged({ kind: 'get' }, undefined, { plan: { hintBytesMax: 2000, bytesMax: 12_000 } })).toEqual([
      'G11',
    ])
  })

  test('after a disk from the past, but not for ever after a clock has jumped', async () => {
    expect(await judged({}, ({ scene }) => void (scene.world.disksTrusted = false))).toEqual([])
    expect(await judged({}, ({ scene }) => void (scene.world.clocksTrusted = false))).toEqual(['G11'])
  })

  test('where it does not serve, and who had a wrong clock cannot say that it is right again', async () => {
    const outcome = {
      type: 'not-serving',
      detail: 'clock',
      receipt: receiptOf(await Scene.open(), 'eventual'),
    } as const
    const jumped = (index: number) => (stage: Stage) => {
      stage.stability.disturb(clockOf(stage.names[index] ?? ''))
      away(1)(stage)
    }
    expect(await judged({ outcome }, jumped(1))).toEqual([])
    expect(await judged({ outcome }, jumped(0))).toEqual(['G11'])
  })

  test('for a reason of its own', async () => {
    const { receipt } = quorumNotMet(await Scene.open(), 'write')
    const reasons = [
      { type: 'context-not-reached' },
      { type: 'too-many-siblings' },
      { type: 'storage-full', outcome: 'unknown' },
      { type: 'clock-ahead' },
    ] as const
    for (const reason of reasons) expect(await judged({ outcome: { ...reason, receipt } })).toEqual([])
  })
})
