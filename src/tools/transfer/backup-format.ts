// The format of a backup (README.md): JSON Lines in a series of gzip members, so `zcat` shows it, and an
// interrupted file can be continued after any member.
//
// Gzip's own checksums do not cover its headers, and cannot tell that whole members are missing. So the last member,
// which is not compressed and has a fixed size, holds the SHA-256 of every byte before it. Unpacking the file loses
// those bytes, but keeps the checksum as its last line, which still shows that the file is not truncated.

import { createHash } from 'node:crypto'
import type { FileHandle } from 'node:fs/promises'
import { promisify } from 'node:util'
import { crc32, gzip } from 'node:zlib'
import { open } from '../../server/io/open-file.ts'
import { UsageError } from '../command/exit-status.ts'
import { flagAt, jsonObject, numberAt, objectsAt, parseJson, textAt } from '../command/json-object.ts'
import { quote } from '../command/text.ts'
import { reasonOf } from '../../server/io/system-error.ts'
import type { BucketEntry } from './buckets.ts'
import { ByteWindow } from './input/byte-window.ts'
import { gunzip, toUtf8 } from './input/decoding.ts'
import { BrokenInput, TOO_LARGE } from './input/item.ts'
import { readJson } from './input/json-reader.ts'
import { hasKey, isMarked, ItemError, toRecord } from './input/to-record.ts'
import type { ExportRecord } from '../../support/export-record.ts'

const FULL_VERSION = 1
/** A version of its own keeps a reader from mistaking a differential backup for a full one. */
const DIFFERENTIAL_VERSION = 2

/** Gets the fraction of a file that has been read. */
export type OnProgress = (fraction: number) => void

/** The full backup that a differential one needs. Its checksum identifies it, so it can be moved or renamed. */
export interface BaseReference {
  readonly file: string
  readonly startedAt: string
  readonly sha256: string
  /** The base is a point of an archive, which may have several files. */
  readonly isPoint?: true
}

/** Makes the text of a full backup from that of a differential one. */
export interface Merge {
  /** False if the base was unpacked, so that its checksum could not be checked. */
  readonly isBaseVerified: boolean
  text(difference: AsyncIterable<Buffer>, onProgress: OnProgress): AsyncGenerator<Buffer>
}

export interface BackupHeader {
  /** Every strict write that was acknowledged before this time is included. */
  readonly startedAt: string
  readonly clusterId: string
  readonly buckets: readonly BucketEntry[]
  /**
   * An upper bound on the revisions of atomic keys at `startedAt` and in the snapshot. Absent without atomic buckets,
   * and in a backup of a cluster before release 0.3.0.
   */
  readonly revisionFloor?: number
  /** The backup was read without a quorum, so `startedAt` promises nothing. */
  readonly salvaged?: boolean
  /**
   * Whether the atomic buckets come from one snapshot. A marked record or the caveats can still say that the backup
   * left it later. Absent before release 0.5.0, whose backups are also the first to have caveats.
   */
  readonly snapshot?: boolean
  /** When the snapshot was taken, by the clock of a node. */
  readonly snapshotAt?: string
  /** The backup has only the keys that an `undo` was about to replace. */
  readonly isExcerpt?: true
  /** Absent in a full backup. */
  readonly base?: BaseReference
  /** The buckets that a point of an archive has from an earlier reading, for which `startedAt` does not hold. */
  readonly repeats?: readonly { readonly bucket: string; readonly startedAt: string }[]
  /** The buckets that existed, but that a point of an archive could neither read nor repeat. */
  readonly leftOut?: readonly string[]
  /** In a point's file, the runs of gzip members after the header's: how many buckets and bytes each has. */
  readonly blocks?: readonly { readonly buckets: number; readonly bytes: number }[]
}

/** Whole gzip members, by their distances from the end of the last bucket. */
export interface Extent {
  readonly from: number
  readonly to: number
}

export const NO_SNAPSHOT = 'may hold part of a transaction'

export const SALVAGED =
  'may be stale: it was read with a low --r, so it can lack acknowledged writes and deletes, and hold writes that were never committed'

export const MAY_LACK_KEYS = 'may lack keys, because the cluster had lost data'

/** The shortcomings of a backup. They are stored at its end, because they are not known when the header is written. */
export interface Caveats {
  /** Some of the file was read without a quorum, possibly by a later run than the first. */
  readonly salvaged: boolean
  /** Some partitions had no complete replica within reach. */
  readonly partial: boolean
  /** The number of keys that were left out because they could not be read. */
  readonly lost: number
  /** The backup began with a snapshot, and continued with live data. */
  readonly leftSnapshot: boolean
  /** The cluster had a loss that the operator had not accepted. */
  readonly mayLackKeys: boolean
}

export type BackupPart =
  | { readonly type: 'header'; readonly header: BackupHeader }
  /** The records up to the next such part belong to this bucket. */
  | { readonly type: 'bucket'; readonly name: string }
  | { readonly type: 'record'; readonly record: ExportRecord }
  /** The next record is marked: from there on, the backup holds live data instead of its snapshot. */
  | { readonly type: 'left-snapshot' }
  /** An intact record that no request can carry. Its key is null if the line is too long to parse. */
  | { readonly type: 'unusable'; readonly key: string | null; readonly subject: string; readonly reason: string }

/** The default level takes twice the time for a tenth less space. */
const GZIP_LEVEL = 2
const MEMBER_BYTES_MAX = 256 * 1024

/** Makes several members of a long text, which the thread pool compresses side by side. */
export async function compress(lines: string | Buffer): Promise<Buffer> {
  const bytes = typeof lines === 'string' ? Buffer.from(lines) : lines
  const members: Promise<Buffer>[] = []
  for (let at = 0; at === 0 || at < bytes.length; at += MEMBER_BYTES_MAX) {
    const part = bytes.subarray(at, at + MEMBER_BYTES_MAX)
    // Each chunk of output takes one trip to the thread pool.
    members.push(promisify(gzip)(part, { level: GZIP_LEVEL, chunkSize: 1024 + (part.length >> 1) }))
  }
  return Buffer.concat(await Promise.all(members))
}

/** Where each bucket's block lies. It is empty for a header without `blocks`. Buckets of one block share an object. */
export function extentsOf({ buckets, blocks = [] }: BackupHeader): Map<string, Extent> {
  const extents = new Map<string, Extent>()
  let first = 0
  let from = blocks.reduce((sum, { bytes }) => sum + bytes, 0)
  for (const block of blocks) {
    const extent = { from, to: from - block.bytes }
    for (const { name } of buckets.slice(first, first + block.buckets)) extents.set(name, extent)
    first += block.buckets
    from = extent.to
  }
  return extents
}

export function headerLine(header: BackupHeader): string {
  const version = header.base === undefined ? FULL_VERSION : DIFFERENTIAL_VERSION
  return `${JSON.stringify({ quorateBackup: version, ...header })}\n`
}

export function bucketLine(name: string): string {
  return `${JSON.stringify({ bucket: name })}\n`
}

/**
 * The last member of a backup, which holds the checksum in one stored block (RFC 1952, RFC 1951 section 3.2.4). It is
 * built by hand, because zlib's output could vary by version.
 */
export function trailer(sha256: string): Buffer {
  const line = Buffer.from(`{"sha256":"${sha256}"}\n`)
  const head = Buffer.from('1f8b08000000000000ff0100000000', 'hex')
  head.writeUInt16LE(line.length, 11)
  head.writeUInt16LE(~line.length & 0xffff, 13)
  const tail = Buffer.alloc(8)
  tail.writeUInt32LE(crc32(line), 0)
  tail.writeUInt32LE(line.length, 4)
  return Buffer.concat([head, line, tail])
}

const CAVEATS_HEAD = Buffer.concat([Buffer.from('1f8b08100000000000ff', 'hex'), Buffer.from('quorate-caveats ')])
const CAVEATS_JSON_BYTES = 128
/** The end of the comment, an empty stored block, and its checksum and length. */
const CAVEATS_TAIL = Buffer.from('00010000ffff0000000000000000', 'hex')
const CAVEATS_BYTES = CAVEATS_HEAD.length + CAVEATS_JSON_BYTES + CAVEATS_TAIL.length

/**
 * An empty gzip member of a fixed size, with the caveats as its comment. It goes before the trailer.
 */
export function caveatsMember({ leftSnapshot, mayLackKeys, ...others }: Caveats): Buffer {
  const json = JSON.stringify({
    ...others,
    ...(leftSnapshot && { snapshot: false }),
    ...(mayLackKeys && { mayLackKeys }),
  })
  return Buffer.concat([CAVEATS_HEAD, Buffer.from(json.padEnd(CAVEATS_JSON_BYTES)), CAVEATS_TAIL])
}

const TRAILER_BYTES = trailer('0'.repeat(64)).length
const CHUNK_BYTES = 256 * 1024
const GZIP_START = Buffer.of(0x1f, 0x8b)
/** The first bytes, in hexadecimal, of zstd, xz, bzip2 and ZIP. */
const OTHER_PACKERS = /^(?:28b52ffd|fd377a58|425a683\d|504b0304)/
const NOT_A_BACKUP = 'it is not a backup, or its start is damaged; "quorate import" reads an export'

/**
 * Whether a backup is still as it was written, was decompressed, or was compressed again. Only `original` has caveats
 * and a checksum that can be checked. A truncated file looks `repacked` until it is read.
 */
export type Packing = 'original' | 'unpacked' | 'repacked'

/** Reads a backup from an open file. Its methods throw BrokenInput if the file is damaged or cannot be read. */
export class BackupFile {
  /** Null unless this is a differential backup together with its base. */
  readonly merge: Merge | null
  readonly #handle: FileHandle
  readonly #size: number
  /**
   * The CRC of each chunk when it was first read, by position. Later passes compare against it, so they yield only the
   * bytes that were verified.
   */
  #crcs = new Map<number, number>()

  constructor(handle: FileHandle, size: number, merge: Merge | null = null) {
    this.merge = merge
    this.#handle = handle
    this.#size = size
  }

  /** The same file, whose `text` and `parts` include the records of its base. */
  mergedBy(merge: Merge): BackupFile {
    const merged = new BackupFile(this.#handle, this.#size, merge)
    merged.#crcs = this.#crcs
    return merged
  }

  async packing(): Promise<Packing> {
    if (!(await this.#read(0, GZIP_START.length)).equals(GZIP_START)) return 'unpacked'
    return (await this.#recordedDigest()) === null ? 'repacked' : 'original'
  }

  /** Returns the file's checksum if it is right. */
  async checkDigest(onProgress: (fraction: number) => void): Promise<string> {
    const recorded = await this.#recordedDigest()
    const hash = createHash('sha256')
    for await (const chunk of this.#bytes(this.#size - TRAILER_BYTES, onProgress)) hash.update(chunk)
    const digest = hash.digest('hex')
    if (digest !== recorded) throw new BrokenInput('its checksum does not match, so it is damaged or altered')
    return digest
  }

  /** Null unless the file ends with a trailer. */
  async #recordedDigest(): Promise<string | null> {
    const found = await this.#read(Math.max(0, this.#size - TRAILER_BYTES), TRAILER_BYTES)
    const digest = /"sha256":"([0-9a-f]{64})"/.exec(found.toString('latin1'))?.[1]
    return digest !== undefined && found.equals(trailer(digest)) ? digest : null
  }

  /** Returns the caveats, or null if the file records none. */
  async caveats(): Promise<Caveats | null> {
    const member = await this.#read(Math.max(0, this.#size - TRAILER_BYTES - CAVEATS_BYTES), CAVEATS_BYTES)
    if (!member.subarray(0, CAVEATS_HEAD.length).equals(CAVEATS_HEAD)) return null
    const fields = jsonObject(parseJson(member.subarray(CAVEATS_HEAD.length, -CAVEATS_TAIL.length).toString()))
    return {
      salvaged: flagAt(fields, 'salvaged'),
      partial: flagAt(fields, 'partial'),
      lost: numberAt(fields, 'lost') ?? 0,
      mayLackKeys: flagAt(fields, 'mayLackKeys'),
      leftSnapshot: fields.get('snapshot') === false,
    }
  }

  async header(): Promise<BackupHeader> {
    for await (const item of readJson(new ByteWindow(this.#ownText(() => {})), { isLines: true }))
      return headerIn(item.type === 'item' ? item.value : null)
    throw new BrokenInput(NOT_A_BACKUP)
  }

  /** The uncompressed lines. They include the checksum only if the packing is not the original one. */
  text(onProgress: OnProgress): AsyncGenerator<Buffer> {
    if (this.merge === null) return this.#ownText(onProgress)
    const difference = this.#ownText(() => {})
    return this.merge.text(difference, onProgress)
  }

  /** The text of some members of a file that is as it was written. */
  async *textIn({ from, to }: Extent, onProgress: OnProgress): AsyncGenerator<Buffer> {
    const end = this.#size - TRAILER_BYTES
    const bucketsEnd = end - ((await this.caveats()) === null ? 0 : CAVEATS_BYTES)
    yield* gunzip(this.#bytes(end, onProgress, bucketsEnd - from, bucketsEnd - to))
  }

  async *#ownText(onProgress: OnProgress): AsyncGenerator<Buffer> {
    const packing = await this.packing()
    yield* packing === 'original'
      ? gunzip(this.#bytes(this.#size - TRAILER_BYTES, onProgress))
      : this.#alteredText(packing, onProgress)
  }

  /** Parses the backup and yields its parts, beginning with the header. */
  async *parts(onProgress: (fraction: number) => void): AsyncGenerator<BackupPart, void> {
    let names: Set<string> | null = null
    let isInBucket = false
    const packing = await this.packing()
    const text = this.text(onProgress)
    let hasEnded = false
    for await (const item of readJson(new ByteWindow(text), { isLines: true })) {
      if (hasEnded) throw new BrokenInput(`line ${item.line} follows its checksum, which must be the last line`)
      if (item.type === 'bad' && names === null) throw new BrokenInput(NOT_A_BACKUP)
      if (item.type === 'bad' && item.reason === TOO_LARGE && isInBucket) {
        yield { type: 'unusable', key: null, subject: `line ${item.line}`, reason: item.reason }
        continue
      }
      if (item.type === 'bad') throw new BrokenInput(`line ${item.line}: ${item.reason}`)
      const fields = hasKey(item, null) ? null : jsonObject(item.value)
      if (names === null) {
        const header = headerIn(item.value)
        names = new Set(header.buckets.map(({ name }) => name))
        yield { type: 'header', header }
      } else if (packing !== 'original' && fields?.has('sha256') === true) hasEnded = true
      else if (fields !== null || !isInBucket) {
        const name = fields && textAt(fields, 'bucket')
        if (name === null || !names.delete(name))
          throw new BrokenInput(`line ${item.line} starts no bucket of the header`)
        isInBucket = true
        yield { type: 'bucket', name }
      } else {
        if (isMarked(item.value)) yield { type: 'left-snapshot' }
        try {
          yield { type: 'record', record: toRecord(item, 0, null) }
        } catch (error) {
          if (!(error instanceof ItemError)) throw error
          const key = textAt(jsonObject(item.value), 'key')
          yield { type: 'unusable', key, subject: `key ${quote(key ?? '')}`, reason: error.message }
        }
      }
    }
    if (names === null) throw new BrokenInput(NOT_A_BACKUP)
    if (packing !== 'original' && !hasEnded)
      throw new BrokenInput('it does not end with a checksum, so it is truncated or altered')
    if (names.size > 0) throw new BrokenInput('it ends before its last bucket')
  }

  /**
   * The text of a file that was unpacked or repacked. A shell or an editor may have changed its encoding, and it may
   * have been compressed twice.
   */
  async *#alteredText(packing: Packing, onProgress: (fraction: number) => void): AsyncGenerator<Buffer> {
    if (OTHER_PACKERS.test((await this.#read(0, 4)).toString('hex')))
      throw new BrokenInput('it was packed with another program than gzip; unpack it with that program first')
    const bytes = this.#bytes(this.#size, onProgress)
    try {
      yield* toUtf8(packing === 'repacked' ? gunzip(bytes) : bytes, undefined, () => {})
    } catch (error) {
      // The advice in a UsageError is about the options of an import, which a restore does not have.
      throw error instanceof UsageError ? new BrokenInput(NOT_A_BACKUP) : error
    }
  }

  /** Yields a range of the bytes before `end`. It reads whole chunks, because only those have a CRC. */
  async *#bytes(end: number, onProgress: OnProgress, from = 0, to = end): AsyncGenerator<Buffer> {
    for (let at = from - (from % CHUNK_BYTES); at < to;) {
      const chunk = await this.#read(at, Math.min(CHUNK_BYTES, end - at))
      if (chunk.length === 0) throw new BrokenInput('it was truncated while it was being read')
      const crc = crc32(chunk)
      if (crc !== (this.#crcs.get(at) ?? crc)) throw new BrokenInput('it was overwritten while it was being read')
      this.#crcs.set(at, crc)
      onProgress(at / end)
      yield chunk.subarray(Math.max(0, from - at), to - at)
      at += chunk.length
    }
  }

  async #read(position: number, length: number): Promise<Buffer> {
    try {
      const { buffer, bytesRead } = await this.#handle.read(Buffer.allocUnsafe(length), 0, length, position)
      return buffer.subarray(0, bytesRead)
    } catch (error) {
      throw new BrokenInput(`reading it failed: ${reasonOf(error)}`)
    }
  }
}

/** Null if the file cannot be read, or does not start like a backup. */
export async function outlineOfFile(path: string): Promise<{ header: BackupHeader; isSalvaged: boolean } | null> {
  try {
    await using handle = await open(path)
    const backup = new BackupFile(handle, (await handle.stat()).size)
    const caveats = await backup.caveats()
    const header = await backup.header()
    return { header, isSalvaged: header.salvaged === true || caveats?.salvaged === true }
  } catch {
    return null
  }
}

function headerIn(value: unknown): BackupHeader {
  const fields = jsonObject(value)
  const version = numberAt(fields, 'quorateBackup')
  if (version === null) throw new BrokenInput(NOT_A_BACKUP)
  if (version !== FULL_VERSION && version !== DIFFERENTIAL_VERSION)
    throw new BrokenInput(
      `it has format ${version}, and this version of quorate reads formats ${FULL_VERSION} and ${DIFFERENTIAL_VERSION}; use a newer one`,
    )
  const startedAt = textAt(fields, 'startedAt') ?? ''
  const clusterId = textAt(fields, 'clusterId') ?? ''
  const revisionFloor = numberAt(fields, 'revisionFloor')
  const salvaged = flagAt(fields, 'salvaged')
  const snapshotAt = textAt(fields, 'snapshotAt')
  const repeats = objectsAt(fields, 'repeats').map((one) => ({
    bucket: textAt(one, 'bucket') ?? '',
    startedAt: textAt(one, 'startedAt') ?? '',
  }))
  const leftOut = fields.get('leftOut')
  const blocks = objectsAt(fields, 'blocks').map((one) => ({
    buckets: numberAt(one, 'buckets') ?? 0,
    bytes: numberAt(one, 'bytes') ?? 0,
  }))
  return {
    startedAt,
    clusterId,
    salvaged,
    ...(repeats.length > 0 && { repeats }),
    ...(Array.isArray(leftOut) && { leftOut: leftOut.map(String) }),
    ...(blocks.length > 0 && { blocks }),
    ...(fields.has('snapshot') && { snapshot: flagAt(fields, 'snapshot') }),
    ...(snapshotAt !== null && { snapshotAt }),
    ...(flagAt(fields, 'isExcerpt') && { isExcerpt: true }),
    buckets: objectsAt(fields, 'buckets').map((bucket) => ({
      name: textAt(bucket, 'name') ?? '',
      configured: flagAt(bucket, 'configured'),
      settings: Object.fromEntries(jsonObject(bucket.get('settings'))),
    })),
    ...(revisionFloor !== null && { revisionFloor }),
    ...(version === DIFFERENTIAL_VERSION && { base: referenceIn(fields.get('base')) }),
  }
}

function referenceIn(value: unknown): BaseReference {
  const fields = jsonObject(value)
  const sha256 = textAt(fields, 'sha256')
  if (sha256 === null) throw new BrokenInput('it has the format of a differential backup, but names no base')
  const reference = { file: textAt(fields, 'file') ?? '', startedAt: textAt(fields, 'startedAt') ?? '', sha256 }
  return flagAt(fields, 'isPoint') ? { ...reference, isPoint: true } : reference
}
