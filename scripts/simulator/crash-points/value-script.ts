// The crash-point script for values on disk, and its checks of G21. Values are spilled, overwritten, compacted and returned
// to memory while writes go on, and the directory changes from format 5 to format 6 on the way.

import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { decodeRecord, splitRecord } from '../../../src/core/causality/record-encoding.ts'
import { isReferenced } from '../../../src/core/causality/value-ref.ts'
import {
  FORMAT_VERSION,
  FORMAT_WITHOUT_REFS,
  MANIFEST,
  numberOf,
} from '../../../src/dynamo/storage/format/file-header.ts'
import type { Storage } from '../../../src/dynamo/storage/storage.ts'
import type { ValueDestination } from '../../../src/dynamo/storage/values/value-spiller.ts'
import { invariant } from '../../../src/errors.ts'
import type { DiskImage } from '../../../src/simulator/machines/simulated-disk.ts'
import { VALUE_BUCKET } from './content.ts'
import type { ScriptStage, StorageScript } from './storage-script.ts'

const PARTITIONS = [3, 511] as const
const KEYS = 12
const ACTOR = 'a1b2c3d4e5f60718'
/** The background work on value files runs once a second. */
const BACKGROUND_MS = 1100
const FORMAT_OFFSET = 8

export const VALUE_SCRIPT: StorageScript = {
  name: 'values',
  limits: { segmentBytesMax: 8 << 10, checkpointBytesMin: 16 << 10, valueFileBytesMin: 3 << 10, openValueFilesMax: 2 },
  run: (stage) => values(stage, false),
}

/** The same, with a compaction on request in each of the first two runs. */
export const COMPACTION_SCRIPT: StorageScript = {
  ...VALUE_SCRIPT,
  name: 'compaction',
  run: (stage) => values(stage, true),
}

async function values(stage: ScriptStage, compacts: boolean): Promise<void> {
  const random = stage.random.fork('script')
  let place: ValueDestination = 'stay'
  let counter = 0
  const begin = (): void =>
    stage.storage.values?.begin({ placeOf: () => place, fetchCopy: () => Promise.resolve('lost') })
  const write = (storage: Storage, at: number, kind: 'replace' | 'sibling' | 'remove'): void => {
    const partition = PARTITIONS[at % PARTITIONS.length] as number
    const key = `k${at}`
    const dot = { actor: ACTOR, counter: ++counter }
    if (kind === 'remove') return void storage.putRecord(partition, VALUE_BUCKET, key, null, [dot])
    const held = kind === 'sibling' && storage.memtable.get(partition, VALUE_BUCKET, key)
    const content = { contentType: 'text/plain', meta: [], bytes: random.bytes(random.pick([20, 200, 500, 900])) }
    const version = { dot, timestamp: 1000 + counter, expiresAtMs: null, token: null, content }
    const versions = [...(held ? decodeRecord(held.bytes).versions : []), version]
    const record = splitRecord({ versions, past: DotSet.empty(), span: null, tokenTombstones: [] })
    storage.putRecord(partition, VALUE_BUCKET, key, record, [dot])
  }
  const one = (storage: Storage): void =>
    write(
      storage,
      random.integer(0, KEYS),
      random.pick(['replace', 'replace', 'replace', 'sibling', 'remove'] as const),
    )
  const stream = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) {
      void stage.change(one)
      await stage.pause(0.3 * random.next())
    }
    await stage.change(one)
  }
  /** Writes while the next background work is in progress. */
  const race = async (count: number, afterMs = 50): Promise<void> => {
    await stage.pause(afterMs)
    const before = stage.operations.length
    for (let ms = 0; ms < BACKGROUND_MS && stage.operations.length === before; ms += 0.5) await stage.pause(0.5)
    await stream(count)
  }
  const compact = async (): Promise<void> => {
    const running = stage.storage.compaction?.run(new AbortController().signal)
    await stream(10)
    // These writes meet the checkpoints, which begin once the value files are done.
    await race(10, 1)
    invariant((await running)?.problems.length === 0, 'a compaction of an intact directory succeeds')
  }

  await stage.open()
  begin()
  await stream(12)
  place = 'disk'
  await stream(40)
  for (let i = 0; i < 2; i++) await race(8)
  if (compacts) await compact()
  await stage.close()

  await stage.open()
  begin()
  await stream(30)
  await race(8)
  if (compacts) await compact()
  void stage.change(one)
  stage.crash('killed')

  // The files lose their last references just as the search for dead files begins.
  await stage.open()
  for (let at = 2; at < KEYS; at++) void stage.change((storage) => write(storage, at, 'replace'))
  begin()
  await race(4)
  void stage.change((storage) => write(storage, 0, 'replace'))
  // Let the append begin, so that the power cut has something to tear.
  await Promise.resolve()
  stage.crash('power-cut')

  await stage.open()
  place = 'memory'
  begin()
  await stream(4)
  await stage.pause(2 * BACKGROUND_MS)
  await stage.close()
}

/** Reads every value from the node's own files, and describes the first that is not there. */
export async function findLostValue(storage: Storage): Promise<string | null> {
  for (const partition of storage.memtable.partitions())
    for (const { bucket, key, bytes } of storage.memtable.scan(partition, null)) {
      if (bucket !== VALUE_BUCKET) continue
      const versions = await storage.load({ partition, bucket, key }, decodeRecord(bytes).versions, 'none')
      if (versions.some(isReferenced)) return `a reference of ${key} does not lead to its value`
    }
  return null
}

/** `image` is the directory as the crash left it, and `storage` has recovered from it. */
export function findWrongFormat(image: DiskImage, storage: Storage, operations: readonly string[]): string | null {
  const manifest = image.get(MANIFEST)
  const format = manifest ? Buffer.from(manifest).readUInt32LE(FORMAT_OFFSET) : FORMAT_WITHOUT_REFS
  if (storage.memtable.usageOf(VALUE_BUCKET).diskBytes > 0 && format !== FORMAT_VERSION)
    return `the directory holds a reference, and its manifest has format ${format}`
  const hadFile = operations.some((operation) => numberOf('values', operation.split(' ').at(-1) ?? '') !== null)
  return hadFile || format === FORMAT_WITHOUT_REFS
    ? null
    : `the manifest has format ${format} before any value has moved`
}
