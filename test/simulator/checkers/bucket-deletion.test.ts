// Tests the checker of G17: no value outlives the deletion of its bucket, and an old context counts as empty.

import { expect, test } from 'vitest'
import { storedNameOf } from '../../../src/core/bucket-generation.ts'
import { EMPTY_RECORD } from '../../../src/core/causality/record.ts'
import { encodeRecord } from '../../../src/core/causality/record-encoding.ts'
import type { Version } from '../../../src/core/causality/version.ts'
import type { GetOutcome, Guarantee } from '../../../src/dynamo/coordinator/operations.ts'
import { DeletionLedger, RECYCLED } from '../../../src/simulator/checkers/buckets/bucket-deletion.ts'
import { ACTOR, Scene } from './scene.ts'

async function begin(): Promise<{ scene: Scene; ledger: DeletionLedger; old: string }> {
  const scene = await Scene.open()
  const ledger = new DeletionLedger(scene.world)
  return { scene, ledger, old: ledger.beginWrite('k') }
}

function versionOf(value: string): Version {
  const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from(value) }
  return { dot: { actor: ACTOR, counter: 1 }, timestamp: 1, expiresAtMs: null, token: null, content }
}

function showing(values: readonly string[], guarantee: Guarantee = 'strict'): GetOutcome {
  const type = values.length > 0 ? 'found' : 'not-found'
  return { type, versions: values.map(versionOf), receipt: { guarantee } } as unknown as GetOutcome
}

function read(ledger: DeletionLedger, outcome: GetOutcome, isWhole = true): void {
  ledger.checkRead(ledger.beginRead(), 'k', 'node-0', outcome, isWhole)
}

test('G17: a read shows a value whose write began before an acknowledged deletion', async () => {
  const { scene, ledger, old } = await begin()
  ledger.beginDeletion()()
  read(ledger, showing([old], 'eventual'))
  expect(scene.guarantees).toEqual(['G17'])
})

test('passes a value if its write or the read overlaps the deletion, or if the deletion failed', async () => {
  const { scene, ledger, old } = await begin()
  ledger.beginDeletion()
  read(ledger, showing([old]))
  const acknowledge = ledger.beginDeletion()
  const [concurrent, start] = [ledger.beginWrite('k'), ledger.beginRead()]
  ledger.noteStrict(concurrent)
  acknowledge()
  ledger.checkRead(start, 'k', 'node-0', showing([old]), true)
  read(ledger, showing([concurrent]))
  read(ledger, showing([]))
  expect(scene.guarantees).toEqual([])
})

test('G17: a listing shows a key that was not written again', async () => {
  const { scene, ledger } = await begin()
  ledger.beginDeletion()()
  ledger.beginWrite('again')
  ledger.checkListing(ledger.beginRead(), 'node-0', ['again'])
  expect(scene.guarantees).toEqual([])
  ledger.checkListing(ledger.beginRead(), 'node-0', ['k'])
  expect(scene.guarantees).toEqual(['G17'])
})

test('G17: a strict read lacks a strict write of the new bucket', async () => {
  const { scene, ledger } = await begin()
  ledger.beginDeletion()()
  const value = ledger.beginWrite('k')
  read(ledger, showing([]))
  ledger.noteStrict(value)
  read(ledger, showing([value]))
  read(ledger, showing([], 'eventual'))
  read(ledger, showing([]), false)
  expect(scene.guarantees).toEqual([])
  read(ledger, showing([]))
  expect(scene.guarantees).toEqual(['G17'])
})

test('passes a missing value after a deletion with an unknown outcome', async () => {
  const { scene, ledger } = await begin()
  ledger.beginDeletion()
  ledger.noteStrict(ledger.beginWrite('k'))
  read(ledger, showing([]))
  expect(scene.guarantees).toEqual([])
})

test('G17: a read waits for an old context', async () => {
  const { scene, ledger } = await begin()
  read(ledger, { type: 'context-not-reached' } as GetOutcome)
  expect(scene.guarantees).toEqual(['G17'])
})

test.each([0, 3])('finds a deleted value that is stored in generation %i', async (generation) => {
  const { scene, ledger, old } = await begin()
  const record = encodeRecord({ ...EMPTY_RECORD, versions: [versionOf(old)] })
  scene.world.cluster.hosts[1]!.node!.components!.storage.putRecord(
    3,
    storedNameOf(RECYCLED, generation),
    'k',
    record,
    [],
  )
  expect(ledger.findLeftover()).toBeNull()
  ledger.beginDeletion()()
  expect(ledger.findLeftover()).toContain('node-1 still stores')
  ledger.checkStoredSince(3)
  expect(scene.guarantees).toEqual(generation === 3 ? ['G17'] : [])
})
