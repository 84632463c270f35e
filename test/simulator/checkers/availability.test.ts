// Tests the availability checker (G11): a request must succeed if enough nodes have been free of faults for a while.

import { describe, expect, test } from 'vitest'
import type { Failure } from '../../../src/dynamo/coordinator/operations.ts'
import { checkAvailability } from '../../../src/simulator/checkers/replication/availability.ts'
import { clockOf, Stability, routeOf } from '../../../src/simulator/evidence/stability.ts'
import { failureOf, type FailureSpec, quorumNotMet, receiptOf } from './outcomes.ts'
import { Scene, type SceneOptions } from './scene.ts'

const AT = 10_000

interface Stage {
  readonly scene: Scene
  readonly stability: Stability
  /** The primary replicas in preference order, then the fallbacks. */
  readonly names: readonly string[]
}

async function runChecker(
  spec: FailureSpec,
  trouble: (stage: Stage) => void = () => {},
  options: SceneOptions = {},
): Promise<string[]> {
  const scene = await Scene.open({ nodes: 5, plan: { hintBytesMax: 1 << 20, bytesMax: 1 << 26 }, ...options })
  let now = 0
  const stability = new Stability(() => now)
  const primaries = scene.primaries.map(({ name }) => name)
  const others = scene.world.cluster.hosts.map(({ name }) => name).filter((name) => !primaries.includes(name))
  // Give each node a past fault, as in a simulator run: `Stability` tracks only what has been disturbed.
  for (const name of [...primaries, ...others]) stability.disturb(name)
  now = AT
  trouble({ scene, stability, names: [...primaries, ...others] })
  checkAvailability(scene.world, stability, failureOf(scene, { startedAt: AT, host: primaries[0] ?? '', ...spec }))
  return scene.guarantees
}

const away =
  (...indexes: readonly number[]) =>
  ({ stability, names }: Stage): void => {
    for (const index of indexes) stability.begin(names[index] ?? '')
  }

describe('G11: a failure is reported although enough nodes are healthy', () => {
  test.for(['get', 'put', 'delete'] as const)('a %s fails', async (kind) =>
    expect(await runChecker({ kind })).toEqual(['G11']),
  )
  test('a healthy coordinator answers that it is not serving', async () => {
    const outcome = async (): Promise<Failure> => ({
      type: 'not-serving',
      detail: 'starting',
      receipt: receiptOf(await Scene.open(), 'eventual'),
    })
    expect(await runChecker({ outcome: await outcome() })).toEqual(['G11'])
  })
  test('only one of three primary replicas is down', async () => {
    expect(await runChecker({ kind: 'get' }, away(2))).toEqual(['G11'])
    expect(await runChecker({ kind: 'put' }, away(2))).toEqual(['G11'])
  })
})

describe('a request may fail', () => {
  test('while two of three primary replicas are down, if fallbacks do not count', async () => {
    expect(await runChecker({ kind: 'get' }, away(1, 2))).toEqual([])
    expect(await runChecker({ kind: 'put' }, away(1, 2), { bucket: { sloppy: false } })).toEqual([])
  })

  test('if it is a put that cannot read its key, but only in a bucket that is full', async () => {
    const put = (mayBeFull: boolean, wasFoundFull: boolean): Promise<string[]> => {
      const admission = { isStandby: false, standbyEpoch: 0, hasStandbyChanged: false, mayBeFull, wasFoundFull }
      return runChecker({ kind: 'put', admission }, away(1, 2))
    }
    expect(await put(true, true)).toEqual([])
    expect(await put(true, false)).toEqual(['G11'])
    expect(await put(false, true)).toEqual(['G11'])
  })

  test('G11: but not a sloppy write that has two healthy fallbacks', async () => {
    expect(await runChecker({ kind: 'put' }, away(1, 2))).toEqual(['G11'])
    expect(await runChecker({ kind: 'put', options: { sloppy: false } }, away(1, 2))).toEqual([])
    expect(
      await runChecker({ kind: 'put', options: { sloppy: true } }, away(1, 2), { bucket: { sloppy: false } }),
    ).toEqual(['G11'])
    expect(await runChecker({ kind: 'put' }, away(1, 2, 3, 4))).toEqual([])
  })

  test('if it is a DELETE or uses `latest` or a precondition, and fewer than R primary replicas are up', async () => {
    expect(await runChecker({ kind: 'delete' }, away(1, 2))).toEqual([])
    expect(await runChecker({ options: { context: 'latest' } }, away(1, 2))).toEqual([])
    expect(await runChecker({ options: { precondition: { type: 'none' } } }, away(1, 2))).toEqual([])
  })

  test('if too few replicas are up for the R or W that it asked for', async () => {
    expect(await runChecker({ kind: 'get', options: { r: 3 } }, away(2))).toEqual([])
    expect(await runChecker({ kind: 'get', options: { r: 1 } }, away(1, 2))).toEqual(['G11'])
    expect(await runChecker({ kind: 'put', options: { w: 'all', sloppy: false } }, away(2))).toEqual([])
    expect(await runChecker({ kind: 'put', options: { w: 1, sloppy: false } }, away(1, 2))).toEqual(['G11'])
    expect(await runChecker({ kind: 'put', options: { w: 9 } })).toEqual([])
  })

  test('while its coordinator has a fault', async () => expect(await runChecker({}, away(0))).toEqual([]))
  test('while its coordinator is not serving', async () =>
    expect(await runChecker({}, ({ scene }) => void (scene.primaries[0]!.serving = false))).toEqual([]))
  test('during a cluster-wide fault', async () =>
    expect(await runChecker({}, ({ stability }) => stability.begin('everything'))).toEqual([]))

  test('while the links of its coordinator are cut, although all nodes are healthy', async () => {
    const cut = ({ stability, names: [own = '', ...others] }: Stage): void => {
      for (const other of others) stability.begin(routeOf(own, other))
    }
    expect(await runChecker({}, cut)).toEqual([])
  })

  test('while the other primary replicas are not serving', async () =>
    expect(
      await runChecker({ kind: 'get' }, ({ scene }) => {
        for (const primary of scene.primaries.slice(1)) primary.serving = false
      }),
    ).toEqual([]))

  test('after a fault until the links are up again, and for 2.5 seconds at most', async () => {
    const over =
      (agoMs: number, isLinked = false) =>
      async (): Promise<string[]> => {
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
        for (const name of others) stability.noteLink(own, name, isLinked)
        checkAvailability(scene.world, stability, failureOf(scene, { kind: 'get', startedAt: AT, host: own }))
        return scene.guarantees
      }
    expect(await over(2499)()).toEqual([])
    expect(await over(2500)()).toEqual(['G11'])
    expect(await over(20, true)()).toEqual(['G11'])
  })

  test('if it is a read and replicas are bootstrapping, but not if it is a write', async () => {
    const scene = await Scene.open({ nodes: 5 })
    const [, ...bootstrapping] = scene.primaries.map(({ name }) => name)
    const bootstrappingAtStart = new Set(bootstrapping)
    expect(await runChecker({ kind: 'get', bootstrappingAtStart })).toEqual([])
    expect(await runChecker({ kind: 'put', bootstrappingAtStart, options: { sloppy: false } })).toEqual(['G11'])
  })

  test('G11: but not because its timeout is short', async () =>
    expect(await runChecker({ options: { timeoutMs: 120 } })).toEqual(['G11']))

  test('G11: but not because one member is down during a membership change', async () => {
    const moving = (stage: Stage): void => {
      stage.scene.world.membersMove.now++
      away(2)(stage)
    }
    expect(await runChecker({}, moving)).toEqual(['G11'])
  })

  test('if a healthy replica refused it', async () => {
    const scene = await Scene.open()
    const no = (answer: string): Failure => quorumNotMet(scene, 'write', [{ node: 'node-1', answer }])
    for (const why of ['too-many-siblings', 'clock-ahead', 'idempotency-mismatch'])
      expect(await runChecker({ outcome: no(`refused:${why}`) })).toEqual([])
    expect(await runChecker({ outcome: no('failed') })).toEqual(['G11'])
  })

  test('if so many replicas are full that fewer than W accept it', async () => {
    const scene = await Scene.open()
    const full = (...nodes: string[]): Failure =>
      quorumNotMet(
        scene,
        'write',
        nodes.map((node) => ({ node, answer: 'refused:storage-full' })),
      )
    const options = { sloppy: false }
    expect(await runChecker({ outcome: full('node-0', 'node-1'), options })).toEqual([])
    expect(await runChecker({ outcome: full('node-0'), options })).toEqual(['G11'])
    expect(await runChecker({ outcome: full('node-0', 'node-1'), options: { sloppy: true } })).toEqual(['G11'])
  })

  test('if it is a write that needs fallbacks, and they have no room for hints', async () => {
    const scene = await Scene.open({ nodes: 5 })
    const fallbacks = scene.world.cluster.hosts.filter((host) => !scene.primaries.includes(host))
    const refusals = fallbacks.map(({ name }) => ({ node: name, answer: 'refused:hints-full' }))
    expect(await runChecker({ outcome: quorumNotMet(scene, 'write', refusals) }, away(1, 2))).toEqual([])
    expect(await runChecker({ outcome: quorumNotMet(scene, 'write', refusals.slice(1)) }, away(1, 2))).toEqual(['G11'])
  })

  test('after a disk was rolled back, but not indefinitely after a clock jump', async () => {
    expect(await runChecker({}, ({ scene }) => void (scene.world.disksTrusted = false))).toEqual([])
    expect(await runChecker({}, ({ scene }) => void (scene.world.clockStepsMs = 3000))).toEqual(['G11'])
  })

  test('with not-serving, if a peer whose clock jumped is down and cannot show that it is correct again', async () => {
    const outcome = {
      type: 'not-serving',
      detail: 'clock',
      receipt: receiptOf(await Scene.open(), 'eventual'),
    } as const
    const jumped = (index: number) => (stage: Stage) => {
      stage.stability.disturb(clockOf(stage.names[index] ?? ''))
      away(1)(stage)
    }
    expect(await runChecker({ outcome }, jumped(1))).toEqual([])
    expect(await runChecker({ outcome }, jumped(0))).toEqual(['G11'])
  })

  test('with an error that is unrelated to availability', async () => {
    const { receipt } = quorumNotMet(await Scene.open(), 'write')
    const reasons = [
      { type: 'context-not-reached' },
      { type: 'too-many-siblings' },
      { type: 'storage-full', outcome: 'unknown' },
      { type: 'clock-ahead' },
    ] as const
    for (const reason of reasons) expect(await runChecker({ outcome: { ...reason, receipt } })).toEqual([])
  })
})
