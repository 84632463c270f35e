// Tests the receipt checker (G7), which compares a receipt with what the nodes hold and how each of them replied.

import { describe, expect, test } from 'vitest'
import type { ExplainEntry } from '../../../src/dynamo/coordinator/operations.ts'
import { checkReadReceipt, checkWriteReceipt } from '../../../src/simulator/checkers/replication/receipts.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { type ReadSpec, readOf, type WriteAnswerSpec, writeOf } from './outcomes.ts'
import { Scene, type SceneOptions, type StagedWrite } from './scene.ts'

/** Sets up a write that the first `count` primary replicas hold. */
async function heldBy(
  count: number,
  options: SceneOptions = {},
): Promise<{ scene: Scene; a: StagedWrite; primaries: Host[] }> {
  const scene = await Scene.open({ nodes: 5, ...options })
  const a = scene.write('a')
  const { primaries } = scene
  await scene.store(a, primaries.slice(0, count))
  return { scene, a, primaries }
}

function entry({ name }: Host, answer: string, role: ExplainEntry['role'] = 'home'): ExplainEntry {
  return { node: name, role, answer, versions: [], elapsedMs: 1 }
}

function fallbacksOf({ world, primaries }: Scene): Host[] {
  return world.cluster.hosts.filter((host) => !primaries.includes(host))
}

describe('the receipt of a read', () => {
  function runChecker(scene: Scene, spec: ReadSpec): string[] {
    const before = scene.found.length
    checkReadReceipt(scene.world, readOf(scene, spec))
    return scene.found.slice(before).map(({ guarantee, what }) => `${guarantee} ${what.split(' through ')[1]}`)
  }
  const G7 = (what: string): string => expect.stringMatching(new RegExp(`^G7 node-0 ${what}`)) as string

  test('may be strict if enough primary replicas hold the value', async () => {
    const { scene, a } = await heldBy(2)
    expect(runChecker(scene, { shows: [a] })).toEqual([])
  })

  test('G7: is strict although too few replicas hold the value', async () => {
    const { scene, a } = await heldBy(1)
    expect(runChecker(scene, { shows: [a] })).toEqual([G7('shows .* only')])
    expect(runChecker(scene, { shows: [a], guarantee: 'eventual' })).toEqual([])
  })

  test('may count a replica on which the value has since been superseded', async () => {
    const { scene, a, primaries } = await heldBy(2)
    await scene.store(scene.write('b', { on: [a] }), primaries.slice(0, 1))
    expect(runChecker(scene, { shows: [a] })).toEqual([])
  })

  test('may count a replica that crashed during the read, but not one that was down before it', async () => {
    const { scene, a, primaries } = await heldBy(2)
    const [first] = primaries
    if (!first) return expect.unreachable()
    first.departed.push({ storage: scene.components(first.name).storage, at: 100, dataLosses: 0 })
    const { node } = first
    first.node = null
    expect(runChecker(scene, { shows: [a], startedAt: 100 })).toEqual([])
    expect(runChecker(scene, { shows: [a], startedAt: 101 })).toEqual([G7('shows')])
    first.node = node
  })

  test.for([
    ['is strict although the quorums do not overlap', { r: 1, w: 1 }, { required: 1, replied: 1 }],
    ['is strict although a fallback is among its replies', {}, { hinted: 1 }],
  ] as const)('G7: %s', async ([, bucket, receipt]) => {
    const { scene, a } = await heldBy(3, { bucket })
    expect(runChecker(scene, { shows: [a], receipt })).toEqual([G7('cannot be strict')])
  })

  test('may be strict with R = all even if fewer replicas hold the value', async () => {
    const { scene, a } = await heldBy(2, { bucket: { w: 2 } })
    expect(runChecker(scene, { shows: [a], options: { r: 'all' }, receipt: { required: 3, replied: 3 } })).toEqual([])
    const lonely = await heldBy(1, { bucket: { w: 1 } })
    const all = { options: { r: 3 }, receipt: { required: 3, replied: 3 } } as const
    expect(runChecker(lonely.scene, { shows: [lonely.a], ...all })).toEqual([])
  })

  test('G7: states an N or R that was not in force', async () => {
    const { scene, a } = await heldBy(3)
    expect(runChecker(scene, { shows: [a], receipt: { n: 5 } })).toContainEqual(G7('had n=3 and R=2'))
    expect(runChecker(scene, { shows: [a], receipt: { required: 1 } })).toContainEqual(G7('had n=3 and R=2'))
    expect(runChecker(scene, { shows: [a], options: { r: 3 } })).toContainEqual(G7('had n=3 and R=3'))
  })

  test('G7: counts fewer than R replies', async () => {
    const { scene, a } = await heldBy(3)
    expect(runChecker(scene, { shows: [a], receipt: { replied: 1 } })).toEqual([G7('counts fewer than R')])
  })

  test('G7: counts a fallback towards "not found"', async () => {
    const { scene } = await heldBy(0)
    const sloppy = { guarantee: 'sloppy', receipt: { hinted: 1 } } as const
    expect(runChecker(scene, sloppy)).toEqual([G7('counts fallbacks')])
    expect(runChecker(scene, { ...sloppy, shows: [scene.write('b')] })).toEqual([])
  })

  test('G7: counts more fallbacks or primary replicas than answered', async () => {
    const { scene, a, primaries } = await heldBy(3)
    const [first, second, third] = primaries as [Host, Host, Host]
    const [fallback] = fallbacksOf(scene) as [Host]
    const sloppy = { guarantee: 'sloppy', receipt: { hinted: 1 }, shows: [a] } as const
    const fallbackAnswered = entry(fallback, 'answered', 'fallback')
    expect(runChecker(scene, { ...sloppy, explain: [entry(first, 'answered'), fallbackAnswered] })).toEqual([])
    expect(runChecker(scene, { ...sloppy, explain: [entry(first, 'answered'), entry(second, 'same')] })).toEqual([
      G7('counts 1 fallbacks, 0 answered'),
    ])
    const two = { shows: [a], explain: [entry(first, 'empty'), entry(second, 'same')] }
    expect(runChecker(scene, two)).toEqual([])
    for (const answer of ['filling', 'failed', 'late', 'unreachable', 'refused:not-a-home'])
      expect(runChecker(scene, { ...two, explain: [entry(first, 'same'), entry(third, answer)] })).toEqual([
        G7('counts more primaries than answered'),
      ])
    // Two replies from one replica count once.
    expect(runChecker(scene, { ...two, explain: [entry(first, 'same'), entry(first, 'same')] })).toEqual([
      G7('counts more primaries than answered'),
    ])
  })

  test('G7: counts replicas that were bootstrapping or down throughout the read', async () => {
    const { scene, a, primaries } = await heldBy(3)
    const [first, second] = primaries as [Host, Host]
    for (const { name } of [first, second])
      scene.components(name).bootstrap = { isActive: true, isBootstrapping: () => true }
    const both = new Set([first.name, second.name])
    expect(runChecker(scene, { shows: [a], bootstrappingAtStart: both })).toEqual([
      G7('counts more primaries than were complete'),
    ])
    // A replica that was bootstrapping only at the start or only at the end may have counted.
    expect(runChecker(scene, { shows: [a], bootstrappingAtStart: new Set([first.name]) })).toEqual([])
    scene.components(second.name).bootstrap = { isActive: false, isBootstrapping: () => false }
    expect(runChecker(scene, { shows: [a], bootstrappingAtStart: both })).toEqual([])
    first.node = null
    second.node = null
    expect(runChecker(scene, { shows: [a], guarantee: 'eventual' })).toEqual([
      G7('counts more primaries than were complete'),
    ])
  })

  test.for([
    ['a disk has been rolled back', (scene: Scene): void => void (scene.world.disksTrusted = false)],
    ['a copy is known to be lost', (scene: Scene): void => void (scene.key.suspended = true)],
  ] as const)('is not compared with storage if %s', async ([, alter]) => {
    const { scene, a } = await heldBy(1)
    alter(scene)
    expect(runChecker(scene, { shows: [a] })).toEqual([])
  })
})

describe('the receipt of a write', () => {
  function runChecker(scene: Scene, of: StagedWrite, spec: WriteAnswerSpec = {}): string[] {
    const before = scene.found.length
    checkWriteReceipt(scene.world, writeOf(scene, of, spec))
    return scene.found.slice(before).map(({ guarantee, what }) => `${guarantee} ${what.split(' through ')[1]}`)
  }
  const G7 = (what: string): string => expect.stringMatching(new RegExp(`^G7 node-0 ${what}`)) as string

  test('may be strict if enough primary replicas hold the write', async () => {
    const { scene, a } = await heldBy(2)
    expect(runChecker(scene, a)).toEqual([])
  })

  test('G7: is strict although too few replicas hold the write', async () => {
    const { scene, a } = await heldBy(1)
    expect(runChecker(scene, a)).toEqual([G7('is known only to node-')])
    expect(runChecker(scene, scene.write('b'))).toEqual([G7('is known only to none')])
    for (const guarantee of ['eventual', 'sloppy'] as const) expect(runChecker(scene, a, { guarantee })).toEqual([])
  })

  test('G7: is strict although one of the copies is a hint', async () => {
    const { scene, a, primaries } = await heldBy(1)
    const [fallback] = fallbacksOf(scene) as [Host]
    const keyState = { versions: [a.version], seen: a.seen, tokenTombstones: [] }
    scene.components(fallback.name).storage.hints.add(primaries[1]?.name ?? '', scene.key, 'siblings', keyState)
    expect(runChecker(scene, a)).toEqual([G7('is known only to')])
    const receipt = { hinted: 1 }
    const explain = [entry(primaries[0] as Host, 'stored'), entry(fallback, 'hinted', 'fallback')]
    expect(runChecker(scene, a, { guarantee: 'sloppy', receipt, explain })).toEqual([])
  })

  test('G7: is strict although the quorums do not overlap', async () => {
    const { scene, a } = await heldBy(3, { bucket: { r: 1, w: 1 } })
    expect(runChecker(scene, a, { receipt: { required: 1 } })).toEqual([G7('cannot be strict')])
  })

  test('G7: is strict only if the W of the request overlaps the R of the bucket', async () => {
    const { scene, a } = await heldBy(3, { bucket: { r: 1, w: 2 } })
    expect(runChecker(scene, a, { options: { w: 3 }, receipt: { required: 3, replied: 3 } })).toEqual([])
    expect(runChecker(scene, a, { options: { w: 1 }, receipt: { required: 1, replied: 1 } })).toEqual([
      G7('cannot be strict'),
    ])
  })

  test('G7: states an N or W that was not in force, or counts fewer than W replies', async () => {
    const { scene, a } = await heldBy(3)
    expect(runChecker(scene, a, { receipt: { n: 5 } })).toContainEqual(G7('had n=3 and W=2'))
    expect(runChecker(scene, a, { options: { w: 'all' } })).toContainEqual(G7('had n=3 and W=3'))
    expect(runChecker(scene, a, { receipt: { replied: 1 } })).toEqual([G7('counts fewer than W')])
  })

  test('G7: counts more replies than arrived', async () => {
    const { scene, a, primaries } = await heldBy(3)
    const [first, second] = primaries as [Host, Host, Host]
    expect(runChecker(scene, a, { explain: [entry(first, 'stored'), entry(second, 'already')] })).toEqual([])
    for (const answer of ['failed', 'hinted', 'refused:storage-full', 'unreachable'])
      expect(runChecker(scene, a, { explain: [entry(first, 'stored'), entry(second, answer)] })).toEqual([
        G7('counts 2 replies, 1 came'),
      ])
    expect(runChecker(scene, a, { explain: [entry(first, 'stored'), entry(first, 'stored')] })).toEqual([
      G7('counts 2 replies, 1 came'),
    ])
  })

  test('G7: counts more hints than were stored', async () => {
    const { scene, a, primaries } = await heldBy(3)
    const explain = primaries.map((primary) => entry(primary, 'stored'))
    expect(runChecker(scene, a, { guarantee: 'sloppy', receipt: { hinted: 1 }, explain })).toEqual([
      G7('counts 1 hint, 0 are held'),
    ])
  })

  test('G7: counts hints for a write that is not sloppy', async () => {
    const { scene, a, primaries } = await heldBy(1)
    const [fallback] = fallbacksOf(scene) as [Host]
    const explain = [entry(primaries[0] as Host, 'stored'), entry(fallback, 'hinted', 'fallback')]
    const spec = { guarantee: 'sloppy', receipt: { hinted: 1 }, explain } as const
    expect(runChecker(scene, a, { ...spec, options: { sloppy: false } })).toEqual([G7('counts hints for a write')])
    expect(runChecker(scene, a, { ...spec, options: { sloppy: true } })).toEqual([])
  })

  test('G7: counts more durable replies than replies', async () => {
    const { scene, a } = await heldBy(2)
    expect(runChecker(scene, a, { receipt: { durable: 2 } })).toEqual([])
    expect(runChecker(scene, a, { receipt: { durable: 3 } })).toEqual([G7('has more durable replies')])
  })

  test('is not checked for a DELETE that found nothing', async () => {
    const { scene, a } = await heldBy(0)
    const observed = writeOf(scene, a, { deleted: true, receipt: { n: 9 } })
    checkWriteReceipt(scene.world, { ...observed, outcome: { ...observed.outcome, type: 'deleted', version: null } })
    expect(scene.found).toEqual([])
  })

  test.for([
    ['a disk has been rolled back', (scene: Scene): void => void (scene.world.disksTrusted = false)],
    ['a copy is known to be lost', (scene: Scene): void => void (scene.key.suspended = true)],
  ] as const)('is not compared with storage if %s', async ([, alter]) => {
    const { scene, a } = await heldBy(0)
    alter(scene)
    expect(runChecker(scene, a)).toEqual([])
  })
})
