// The 72-byte header of every storage file, and the files' names. A header gives the file's kind, the storage that owns
// it, and its position in the WAL. README.md has the layout.
// Invariant: no field of a header is used unless its checksum matches.

import { crc32 } from 'node:zlib'
import { uuidOf } from '../../../core/membership/identity.ts'
import { QuorateError, reportIfBug } from '../../../errors.ts'
import type { ReadableDisk } from '../../../support/ports/disk.ts'
import type { Random } from '../../../support/ports/random.ts'

export const HEADER_BYTES = 72
/** Format 6 adds references to value files. Until the first one, format 5 is written, so rollback works. */
export const FORMAT_VERSION = 6
export const FORMAT_WITHOUT_REFS = 5
/** The header size up to format 3. Such a header is recognized so that it is refused, and not taken for corruption. */
const OLD_HEADER_BYTES = 64

/**
 * An upper bound that no real file number, batch number or LSN reaches. A larger one counts as corruption, since it
 * could not be incremented safely.
 */
export const COUNTED_MAX: number = 2 ** 52

const MAGIC = { segment: 'QUORATEL', checkpoint: 'QUORATEC', manifest: 'QUORATEM' } as const
export type FileKind = keyof typeof MAGIC

/** Which storage a file belongs to. */
export interface StorageKeys {
  /** UUID. */
  readonly identity: string
  /**
   * 8 secret random bytes, as hex. They seed every frame checksum, so a client cannot craft a value that recovery would
   * mistake for a frame, and frames of another storage fail the check.
   */
  readonly salt: string
  /** Defaults to `FORMAT_WITHOUT_REFS`. */
  readonly format?: number
}

export interface FileHeader extends StorageKeys {
  readonly kind: FileKind
  /** Segment or checkpoint: the file's own number. Manifest: the number of the newest segment. */
  readonly number: number
  /**
   * A batch number. Segment: its first new batch. Checkpoint: where WAL replay must start. Manifest: the batch with the
   * clean shutdown, or 0.
   */
  readonly batch: number
  /** Segment: its first new LSN. Checkpoint: it contains every change below this LSN. Manifest: 0. */
  readonly lsn: number
  /** Checkpoint: the half-open range of units that it covers. Otherwise 0. */
  readonly from: number
  readonly to: number
  /** Segment: whether it starts with a copy of the previous batch, which was not known to be durable. */
  readonly repeats: boolean
}

export function encodeHeader(header: FileHeader): Buffer {
  const bytes = Buffer.alloc(HEADER_BYTES)
  bytes.write(MAGIC[header.kind], 0, 'latin1')
  bytes.writeUInt32LE(header.format ?? FORMAT_WITHOUT_REFS, 8)
  bytes.write(header.identity.replaceAll('-', ''), 12, 'hex')
  bytes.write(header.salt, 28, 'hex')
  bytes.writeBigUInt64LE(BigInt(header.number), 36)
  bytes.writeBigUInt64LE(BigInt(header.batch), 44)
  bytes.writeBigUInt64LE(BigInt(header.lsn), 52)
  bytes.writeUInt32LE(header.kind === 'segment' ? Number(header.repeats) : header.from, 60)
  bytes.writeUInt32LE(header.to, 64)
  bytes.writeUInt32LE(headerChecksum(bytes), HEADER_BYTES - 4)
  return bytes
}

/** The last four bytes of a header are the checksum of the rest. */
function headerChecksum(bytes: Buffer, length: number = HEADER_BYTES): number {
  return crc32(bytes.subarray(0, length - 4))
}

/**
 * Returns null unless `input` is an intact header of this kind. Throws `config` if its format version is not supported.
 */
function decodeHeader(kind: FileKind, input: Uint8Array): FileHeader | null {
  const bytes = Buffer.from(input.buffer, input.byteOffset, input.byteLength)
  if (bytes.length < OLD_HEADER_BYTES || bytes.toString('latin1', 0, 8) !== MAGIC[kind]) return null
  const version = bytes.readUInt32LE(8)
  const length = version < 4 ? OLD_HEADER_BYTES : HEADER_BYTES
  if (bytes.length < length || bytes.readUInt32LE(length - 4) !== headerChecksum(bytes, length)) return null
  if (version < FORMAT_WITHOUT_REFS || version > FORMAT_VERSION) {
    throw new QuorateError(
      'config',
      `the data directory has format ${version}; this version of Quorate reads formats ${FORMAT_WITHOUT_REFS} to ${FORMAT_VERSION}`,
    )
  }
  const number = Number(bytes.readBigUInt64LE(36))
  const batch = Number(bytes.readBigUInt64LE(44))
  const lsn = Number(bytes.readBigUInt64LE(52))
  if (Math.max(number, batch, lsn) > COUNTED_MAX) return null
  const isSegment = kind === 'segment'
  const first = bytes.readUInt32LE(60)
  return {
    kind,
    identity: uuidOf(bytes.toString('hex', 12, 28)),
    salt: bytes.toString('hex', 28, 36),
    ...(version > FORMAT_WITHOUT_REFS && { format: version }),
    number,
    batch,
    lsn,
    from: isSegment ? 0 : first,
    to: bytes.readUInt32LE(64),
    repeats: isSegment && first === 1,
  }
}

export interface HeaderRead {
  /** Null if the header is corrupt or unreadable. */
  readonly header: FileHeader | null
  /** The size of the file. */
  readonly bytes: number
  /** The disk's error, if two attempts to read the header have failed. */
  readonly readError: string | null
}

export async function readHeader(disk: ReadableDisk, kind: FileKind, name: string): Promise<HeaderRead> {
  const file = await disk.open(name, 'existing')
  try {
    const bytes = (await file.read(0, HEADER_BYTES).catch(reportIfBug)) ?? (await file.read(0, HEADER_BYTES))
    return { header: decodeHeader(kind, bytes), bytes: file.size, readError: null }
  } catch (error) {
    if (error instanceof QuorateError && error.code === 'config') throw error
    reportIfBug(error)
    return { header: null, bytes: file.size, readError: String(error) }
  } finally {
    await file.close()
  }
}

/** The prefix of a fault's description if the fault is a read error. The bytes on disk may then be intact. */
export const UNREADABLE = 'unreadable: '

/** Describes why a file has no header. */
export function headerFault({ readError }: HeaderRead): string {
  return readError === null ? 'the header is corrupt' : UNREADABLE + readError
}

/** Generates the keys of a new storage. The identity is a version 4 UUID (RFC 9562). */
export function newKeys(random: Random): StorageKeys {
  const bytes = Buffer.from(random.bytes(16))
  bytes[6] = ((bytes[6] as number) & 0x0f) | 0x40
  bytes[8] = ((bytes[8] as number) & 0x3f) | 0x80
  return { identity: uuidOf(bytes.toString('hex')), salt: Buffer.from(random.bytes(8)).toString('hex') }
}

export const MANIFEST = 'manifest'
export const TEMPORARY = '.tmp'
export const QUARANTINE = 'quarantine-'
/**
 * The prefix of a corruption marker: an empty file, named after a corrupt file, that stays until that file is
 * quarantined.
 */
export const MARKER = 'damage-in-'

export function segmentName(number: number): string {
  return `log-${String(number).padStart(8, '0')}`
}

export function checkpointName(number: number): string {
  return `checkpoint-${String(number).padStart(8, '0')}`
}

export function valuesName(number: number): string {
  return `values-${String(number).padStart(8, '0')}`
}

export function rereadName(number: number): string {
  return `reread-${String(number).padStart(8, '0')}`
}

const OWN_NAME =
  /^(?:quarantine-|damage-in-)?(manifest|(?:log|checkpoint|values|reread)-\d{8,15}|set-aside-[\w-]*-[\da-f]{8}\.jsonl)(?:\.tmp|\.\d+)?$/

/** The name of the file that a temporary file, marker or quarantined file stands for. Null if no node writes `name`. */
export function plainNameOf(name: string): string | null {
  return OWN_NAME.exec(name)?.[1] ?? null
}

const NAMES = {
  reread: /^reread-(\d{8,15})$/,
  segment: /^log-(\d{8,15})$/,
  checkpoint: /^checkpoint-(\d{8,15})$/,
  values: /^values-(\d{8,15})$/,
}

/** The number in the name of a file of this kind, or null for any other name. */
export function numberOf(kind: keyof typeof NAMES, name: string): number | null {
  const match = NAMES[kind].exec(name)
  return match ? Number(match[1]) : null
}
