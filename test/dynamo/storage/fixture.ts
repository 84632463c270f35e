// Opens storages for tests, and renders their contents as text for comparison.

import { whole } from '../../../src/core/bytes.ts'
import type { Clock } from '../../../src/support/ports/clock.ts'
import type { Disk } from '../../../src/support/ports/disk.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { type KeyState, writeKeyState } from '../../../src/core/causality/key-state.ts'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { SeededRandom as Seeded } from '../../../src/simulator/machines/seeded-random.ts'
import { Storage, type StorageOptions } from '../../../src/dynamo/storage/storage.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'

let now = 1_767_225_600_000
export const CLOCK: Clock = {
  now: () => now++,
  monotonic: () => now,
  after: (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs)
    return { cancel: () => clearTimeout(timer) }
  },
}

export const ACTOR = 'a1b2c3d4e5f60718'
export const OTHER_ACTOR = '0011223344556677'

export function openStorage(
  disk: Disk | null,
  options: Partial<StorageOptions> & { seed?: number } = {},
): Promise<Storage> {
  const random: SeededRandom = new Seeded(options.seed ?? 1)
  return Storage.open({
    disk,
    clock: CLOCK,
    random,
    logger: SILENT_LOGGER,
    segmentBytesMax: 1 << 20,
    checkpointBytesMin: 1 << 30,
    hintBytesMax: 1 << 20,
    bytesMax: 1 << 30,
    ...options,
  })
}

/** Everything that must survive a restart: clocks, records, the catalog and hints. */
export function contentOf(storage: Storage): string {
  const lines: string[] = []
  for (const partition of storage.partitions()) {
    lines.push(`${partition} ${storage.clockOf(partition)}`)
    for (const { bucket, key, bytes } of storage.memtable.scan(partition, null)) {
      lines.push(
        `${partition} ${bucket}/${key} ${bytes.length > 64 ? `${bytes.length}×${whole(bytes)[0]}` : whole(bytes).toString('hex')}`,
      )
    }
  }
  for (const name of storage.catalogNames(''))
    lines.push(`${name}=${Buffer.from(storage.catalog(name) ?? []).toString('hex')}`)
  for (const target of storage.hints.targets()) {
    for (const hint of storage.hints.next(target, Infinity)) {
      const dots = hint.keyState.versions.map((v) => `${v.dot.actor}-${v.dot.counter}`)
      lines.push(
        `for ${target} ${hint.partition} ${hint.bucket}/${hint.key} ${hint.conflict} ${dots} ${hint.keyState.seen} ${hint.mergedAway}`,
      )
    }
  }
  return lines.join('\n')
}

export function keyStateOf(counter: number, seen: readonly number[] = [], actor: string = ACTOR): KeyState {
  const version = {
    dot: { actor, counter },
    timestamp: 1000 + counter,
    expiresAtMs: null,
    token: null,
    content: { contentType: 'text/plain', meta: [], bytes: Buffer.from(`value ${counter}`) },
  }
  return writeKeyState(version, DotSet.of(...seen.map((c) => ({ actor, counter: c }))), [])
}
