// The register of an atomic key, which a round replaces as a whole, and its encoding. It is stored as the bytes of an
// ordinary last-writer-wins version whose timestamp is the ballot, so storage and repair treat it like any other value.
//
//   flags u8 | revision | writers: count; run 6 B, ballot | [results: clock, monotonic time, entries as bytes]
//   | [lock] | [decisions: count; lock]
//   | [value: revision − version | written at | [expiry] | content type | meta | bytes up to the end]
//
//   lock: attempt 12 B | anchor | owner | locked at | patience | writes: count; key, flags u8, revision, [value]
//
// In a lock, a value's bytes follow their length.
//
// The time of a removal is encoded as a value that was written then and expired at time 0. So a node that does not know
// this form also finds the key absent.

import { ByteReader, ByteWriter, MalformedBytes } from '../../../core/bytes.ts'
import type { KeyState } from '../../../core/causality/key-state.ts'
import { codeOfContentType, contentTypeOf } from '../../../core/causality/version-encoding.ts'
import { NO_META, type Version } from '../../../core/causality/version.ts'
import { isDecided, type Lock, LOCK_ID_BYTES, type LockState, NO_DECISIONS, NO_WRITES, type Write } from './lock.ts'
import type { Ballot } from './paxos.ts'
import { ENTRY_BYTES } from './result-entries.ts'
import type { ResultWindow } from './result-window.ts'
import type { Value } from '../../key-commands/model/steps.ts'

/** The last proposal of one proposer that is part of the register's history. */
export interface Writer {
  /** A random number below `RUNS` that identifies one run of one node. */
  readonly run: number
  readonly ballot: Ballot
}

export interface Register extends LockState {
  /** Grows with every change of the value or its expiry. */
  readonly revision: number
  /** Null if the key is absent. */
  readonly value: Value | null
  /**
   * When the last value was deleted or expired. It is stored only in partitions that have lost data, where it tells a
   * deleted key from a lost one.
   */
  readonly removedAtMs?: number | undefined
  /** The latest writers, oldest first. */
  readonly writers: readonly Writer[]
  /** Null if no result of an idempotent write is remembered. */
  readonly results: ResultWindow | null
}

const RUN_BYTES = 6
export const RUNS: number = 2 ** (8 * RUN_BYTES)

/** Marks a register that anti-entropy copied here, as opposed to a vote. No other bit differs between acceptors. */
const COPY = 1
const HAS_VALUE = 2
const EXPIRES = 4
const HAS_RESULTS = 8
const HAS_LOCK = 16
const HAS_DECISIONS = 32
const ALL_FLAGS = COPY | HAS_VALUE | EXPIRES | HAS_RESULTS | HAS_LOCK | HAS_DECISIONS
/** In the flags of a write. */
const KEEPS_CONTENT = 1

const REMOVAL: Value['content'] = { contentType: 'removed', meta: NO_META, bytes: Buffer.alloc(0) }

const scratch = new ByteWriter()

export function encodeRegister(register: Register): Buffer {
  const { revision, writers, results, lock, decisions } = register
  const value = register.value ?? removalOf(register)
  const hasDecisions = decisions.length > 0
  const writer = scratch
  writer.begin()
  writer.u8(flagsOf(value) | (results ? HAS_RESULTS : 0) | (lock ? HAS_LOCK : 0) | (hasDecisions ? HAS_DECISIONS : 0))
  writer.varint(revision)
  writer.varint(writers.length)
  for (const { run, ballot } of writers) {
    writer.fixed(run, RUN_BYTES)
    writer.varint(ballot)
  }
  if (results) {
    writer.varint(results.clockMs)
    writer.varint(results.monotonicMs)
    writer.bytes(results.entries)
  }
  if (lock) writeLock(writer, lock)
  if (hasDecisions) {
    writer.varint(decisions.length)
    for (const decision of decisions) writeLock(writer, decision)
  }
  if (value) {
    writeValueHead(writer, value, revision)
    writer.raw(value.content.bytes)
  }
  return writer.take()
}

function removalOf({ revision, removedAtMs }: Register): Value | null {
  return removedAtMs ? { content: REMOVAL, version: revision, writtenAtMs: removedAtMs, expiresAtMs: 0 } : null
}

function flagsOf(value: Value | null): number {
  return value === null ? 0 : HAS_VALUE | (value.expiresAtMs === null ? 0 : EXPIRES)
}

/** Encodes a lock alone, for a message. */
export function encodeLock(lock: Lock): Buffer {
  scratch.begin()
  writeLock(scratch, lock)
  return scratch.take()
}

function writeLock(writer: ByteWriter, { attempt, anchor, owner, lockedAtMs, patienceMs, writes }: Lock): void {
  writer.hex(attempt, LOCK_ID_BYTES)
  writer.text(anchor)
  writer.text(owner)
  writer.varint(lockedAtMs)
  writer.varint(patienceMs)
  writer.varint(writes.size)
  for (const [key, { revision, value, keepsContent }] of writes) {
    writer.text(key)
    writer.u8(flagsOf(value) | (keepsContent ? KEEPS_CONTENT : 0))
    writer.varint(revision)
    if (value === null) continue
    writeValueHead(writer, value, revision)
    writer.bytes(value.content.bytes)
  }
}

function writeValueHead(
  writer: ByteWriter,
  { content, version, writtenAtMs, expiresAtMs }: Value,
  revision: number,
): void {
  writer.varint(revision - version)
  writer.varint(writtenAtMs)
  if (expiresAtMs !== null) writer.varint(expiresAtMs)
  const code = codeOfContentType(content.contentType)
  writer.u8(code + 1)
  if (code < 0) writer.text(content.contentType)
  writer.varint(content.meta.length)
  for (const [name, text] of content.meta) {
    writer.text(name)
    writer.text(text)
  }
}

/** Throws `MalformedBytes`. The value and the results are views on the input. */
export function decodeRegister(bytes: Uint8Array): Register {
  const reader = new ByteReader(bytes)
  const flags = reader.u8()
  if (flags > ALL_FLAGS) throw new MalformedBytes('unknown register flags')
  const revision = reader.varint()
  const writers: Writer[] = []
  for (let left = reader.count(RUN_BYTES + 1); left > 0; left--)
    writers.push({ run: reader.fixed(RUN_BYTES), ballot: reader.varint() })
  const results =
    flags & HAS_RESULTS ? { clockMs: reader.varint(), monotonicMs: reader.varint(), entries: reader.bytes() } : null
  if (results && results.entries.length % ENTRY_BYTES !== 0) throw new MalformedBytes('truncated result')
  const lock = flags & HAS_LOCK ? readLock(reader) : null
  const decisions = flags & HAS_DECISIONS ? readDecisions(reader) : NO_DECISIONS
  const value = readValue(reader, flags, revision, true)
  reader.end()
  const isRemoval = value?.expiresAtMs === 0 && value.content.contentType === REMOVAL.contentType
  if (isRemoval) return { revision, value: null, writers, results, lock, decisions, removedAtMs: value.writtenAtMs }
  return { revision, value, writers, results, lock, decisions }
}

function readDecisions(reader: ByteReader): readonly Lock[] {
  const decisions = Array.from({ length: reader.count(LOCK_ID_BYTES) }, () => readLock(reader))
  if (decisions.length === 0 || !decisions.every(isDecided)) throw new MalformedBytes('a decision without writes')
  return decisions
}

/** Throws `MalformedBytes`. */
export function decodeLock(bytes: Uint8Array): Lock {
  const reader = new ByteReader(bytes)
  const lock = readLock(reader)
  reader.end()
  return lock
}

function readLock(reader: ByteReader): Lock {
  const attempt = reader.hex(LOCK_ID_BYTES)
  const anchor = reader.text()
  const owner = reader.text()
  const lockedAtMs = reader.varint()
  const patienceMs = reader.varint()
  let left = reader.count(3)
  if (left === 0) return { attempt, anchor, owner, lockedAtMs, patienceMs, writes: NO_WRITES }
  const writes = new Map<string, Write>()
  for (; left > 0; left--) {
    const key = reader.text()
    const flags = reader.u8()
    const revision = reader.varint()
    const value = readValue(reader, flags, revision, false)
    writes.set(key, { revision, value, keepsContent: (flags & KEEPS_CONTENT) !== 0 })
  }
  return { attempt, anchor, owner, lockedAtMs, patienceMs, writes }
}

function readValue(reader: ByteReader, flags: number, revision: number, isLast: boolean): Value | null {
  if ((flags & HAS_VALUE) === 0) return null
  const version = revision - reader.varint()
  if (version < 1) throw new MalformedBytes('version before the first revision')
  const writtenAtMs = reader.varint()
  const expiresAtMs = flags & EXPIRES ? reader.varint() : null
  const code = reader.u8()
  const contentType = code === 0 ? reader.text() : contentTypeOf(code - 1)
  if (contentType === undefined) throw new MalformedBytes('unknown content type code')
  const meta: [string, string][] = []
  for (let left = reader.count(2); left > 0; left--) meta.push([reader.text(), reader.text()])
  const bytes = isLast ? reader.raw(reader.remaining) : reader.bytes()
  const content = { contentType, meta: meta.length > 0 ? meta : NO_META, bytes }
  return { content, version, writtenAtMs, expiresAtMs }
}

/** The expiry to store in the register's version. After it, tombstone GC offers the key to the sweeper. */
export function storedExpiryOf({ value, lock, decisions }: Register): number | null {
  return value === null || lock !== null || decisions.length > 0 ? 0 : value.expiresAtMs
}

/** Whether the register has a lock or a decision. Either must stay until its transaction is resolved. */
export function isLocked(register: Uint8Array): boolean {
  return ((register[0] ?? 0) & (HAS_LOCK | HAS_DECISIONS)) !== 0
}

/**
 * Whether the version holds a register that `isLocked`. The bucket's mode is not needed, because the only other
 * versions with an expiry of 0 have metadata.
 */
export function isLockedVersion({ content, expiresAtMs }: Version): boolean {
  return expiresAtMs === 0 && content?.meta.length === 0 && isLocked(content.bytes)
}

export function isCopy(register: Uint8Array): boolean {
  return ((register[0] ?? 0) & COPY) !== 0
}

/** The register's bytes, marked as a copy or as a vote. */
export function marked(register: Uint8Array, as: 'copy' | 'vote'): Uint8Array {
  if (isCopy(register) === (as === 'copy')) return register
  const bytes = Buffer.from(register)
  bytes[0] = (bytes[0] ?? 0) ^ COPY
  return bytes
}

/**
 * Marks the registers in a key state as copies. Anti-entropy sends them like this, because the receiver has not voted
 * for them.
 */
export function asCopies<State extends Pick<KeyState, 'versions'>>(keyState: State): State {
  const versions = keyState.versions.map((version) =>
    version.content
      ? { ...version, content: { ...version.content, bytes: marked(version.content.bytes, 'copy') } }
      : version,
  )
  return { ...keyState, versions }
}
