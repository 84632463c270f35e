// Runs recovery on a mutated data directory. An input is a sequence of files, each as name length (u8), name, content
// length (u32) and content. This harness is slow, so it gets only a few per cent of the executions.

import * as fc from 'fast-check'
import { crc32 } from 'node:zlib'
import { QuorateError } from '../../../src/errors.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { HEADER_BYTES } from '../../../src/dynamo/storage/format/file-header.ts'
import { FRAME_HEADER_BYTES, FRAME_MAGIC } from '../../../src/dynamo/storage/format/frames.ts'
import { HintStore } from '../../../src/dynamo/storage/hint-store.ts'
import { recover, type Recovered } from '../../../src/dynamo/storage/recovery/recovery.ts'
import { StorageState } from '../../../src/dynamo/storage/storage-state.ts'
import { encodeDotSet } from '../../../src/core/causality/dot-set-bytes.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'
import { CrashDisk } from '../../../test/dynamo/storage/crash-disk.ts'
import { makeDirectory, PLANS } from '../../../test/dynamo/storage/directories.ts'
import { type Harness, harness } from '../harness.ts'
import type { Draft } from '../input-builder.ts'
import { clock } from './link-harnesses.ts'

type Files = [name: string, content: Buffer][]

function packed(files: Iterable<readonly [string, Uint8Array]>): Buffer {
  const parts: Uint8Array[] = []
  for (const [name, content] of files) {
    const size = Buffer.alloc(4)
    size.writeUInt32LE(content.length)
    parts.push(Buffer.of(name.length), Buffer.from(name, 'latin1'), size, content)
  }
  return Buffer.concat(parts)
}

function unpacked(bytes: Buffer): Files {
  const files = new Map<string, Buffer>()
  for (let at = 0; at < bytes.length;) {
    const nameEnd = at + 1 + (bytes[at] as number)
    const name = bytes.toString('latin1', at + 1, nameEnd)
    const size = nameEnd + 4 <= bytes.length ? bytes.readUInt32LE(nameEnd) : 0
    const from = Math.min(nameEnd + 4, bytes.length)
    const to = Math.min(from + size, bytes.length)
    files.set(name, bytes.subarray(from, to))
    at = to
  }
  return [...files]
}

/**
 * Recomputes the checksum of each file header, and the header and body checksums wherever a frame's magic number
 * appears.
 */
function resealed(bytes: Buffer): Buffer {
  const files = unpacked(Buffer.from(bytes))
  for (const [, content] of files) {
    if (content.length < HEADER_BYTES || content.toString('latin1', 0, 7) !== 'QUORATE') continue
    content.writeUInt32LE(crc32(content.subarray(0, HEADER_BYTES - 4)), HEADER_BYTES - 4)
    const salt = crc32(content.subarray(28, 36))
    for (let at = HEADER_BYTES; at + FRAME_HEADER_BYTES <= content.length; at++) {
      const magic = content.subarray(at, at + 4)
      if (!magic.equals(FRAME_MAGIC.batch) && !magic.equals(FRAME_MAGIC.block)) continue
      const from = at + FRAME_HEADER_BYTES
      const next = nextMagic(content, from)
      const claimed = content.readUInt32LE(at + 4)
      // If the claimed length overruns the next frame, end the body there.
      const length = from + claimed <= next ? claimed : next - from
      content.writeUInt32LE(length, at + 4)
      content.writeUInt32LE(crc32(content.subarray(from, from + length), salt), at + 8)
      content.writeUInt32LE(crc32(content.subarray(at, at + 32), salt), at + 32)
    }
  }
  return packed(files)
}

function nextMagic(content: Buffer, from: number): number {
  const places = [content.indexOf(FRAME_MAGIC.batch, from), content.indexOf(FRAME_MAGIC.block, from)]
  return Math.min(...places.map((at) => (at < 0 ? content.length : at)))
}

const NAMES = [
  'manifest',
  'log-00000001',
  'log-00000002',
  'checkpoint-00000001',
  'checkpoint-99999999',
  'damage-in-x',
  'x',
]

/** Random content under real file names. Nearly valid directories come from mutating the samples. */
const grammar: fc.Arbitrary<Draft> = fc
  .array(fc.tuple(fc.constantFrom(...NAMES), fc.uint8Array({ maxLength: 200 })), { maxLength: 4 })
  .map((files): Draft => (builder) => {
    for (const [name, content] of files) {
      builder.u8(name.length)
      builder.raw(Buffer.from(name))
      builder.fixed(content.length, 4)
      builder.raw(content)
    }
  })

export const directoryHarness: Harness = harness<Recovered>({
  name: 'directory',
  weight: 0.25,
  grammar,
  samples: () => Array.fromAsync(PLANS, async (plan) => packed((await makeDirectory(plan)).image)),
  reseal: resealed,
  // Covers a memtable arena and the in-memory disk.
  reservedBytes: 4 << 20,
  isDeclared: (error) =>
    error instanceof QuorateError &&
    (error.code === 'config' || (error.code === 'storage-failed' && !isBug(error.cause))),
  read: (bytes) =>
    recover({
      disk: CrashDisk.of(new Map(unpacked(bytes))),
      clock,
      random: new SeededRandom(1),
      logger: SILENT_LOGGER,
      newState: () => new StorageState(new HintStore(1 << 20, () => 0)),
    }),
  check: ({ state }) => {
    for (const partition of state.partitions()) encodeDotSet(state.clockOf(partition))
  },
  kindOf: ({ corrupted, leftovers, wasClean, isNew, state }) =>
    `${isNew ? 'new' : wasClean ? 'clean' : 'not clean'}, ${corrupted.map(({ what }) => what.replace(/\d+/g, '#'))}, ` +
    `${leftovers.tail ? 'torn' : 'not torn'}, ${state.partitions().length} partitions`.slice(0, 120),
})

/** These errors come from the JavaScript engine, so they indicate a bug and not a disk failure. */
function isBug(cause: unknown): boolean {
  return cause instanceof TypeError || cause instanceof RangeError || cause instanceof SyntaxError
}
