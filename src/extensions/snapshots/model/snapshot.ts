// What a key's register means in a snapshot, and the opaque id by which clients name a snapshot.
// `snapshots/README.md` has the protocol.

import { ByteReader, ByteWriter, MalformedBytes } from '../../../core/bytes.ts'
import { SEAL_CHARS, type Sealer } from '../../../core/causality/context-token.ts'
import { afterWrite, type LockState, lockOfAttempt } from '../../atomic/model/lock.ts'
import type { Register } from '../../atomic/model/register.ts'
import type { Cell } from '../../key-commands/model/steps.ts'

/**
 * Returns the anchor whose register says whether `key` has a committed write pending. Null if the key's own register is
 * up to date.
 */
export function anchorToConsult(key: string, { lock }: Register): string | null {
  return lock === null || lock.anchor === key ? null : lock.anchor
}

/**
 * The state of a locked key once its lock is resolved, as it would be after a power cut. `anchor` is the anchor's
 * register in the same snapshot. If that register has the attempt's decision, the key gets its write. Otherwise the
 * attempt can no longer commit, and the lock means nothing.
 */
export function resolvedCell(key: string, register: Register, anchor: LockState | null): Cell {
  if (register.lock === null || anchor === null) return register
  const decision = lockOfAttempt(anchor, register.lock.attempt)
  return afterWrite(register, decision?.writes.get(key))
}

/** All that a node needs to read a snapshot. The holders know its buckets and their generations. */
export interface SnapshotId {
  /** `NONCE_BYTES` random bytes in hex, under which the holders keep their parts. */
  readonly nonce: string
  /** In Unix milliseconds. Expiry is judged at this time. */
  readonly takenAtMs: number
  /** The digest of the member table under which it was taken. */
  readonly membersDigest: string
  /** The counted holders, as positions among that table's ring members in name order. */
  readonly holders: readonly number[]
}

export const NONCE_BYTES = 12
const SNAPSHOT_ID_CHARS_MAX = 4096

const FORMAT = 1
const TOKEN = /^[\w-]+$/
/** Keeps a snapshot's id and the other sealed tokens from being mistaken for each other. */
const DOMAIN = 'snapshot:'

/** The id is sealed, because a reader that left out a holder could see half a transaction. */
export function sealSnapshotId({ nonce, takenAtMs, membersDigest, holders }: SnapshotId, sealer: Sealer): string {
  const writer = new ByteWriter()
  writer.u8(FORMAT)
  writer.hex(nonce, NONCE_BYTES)
  writer.varint(takenAtMs)
  writer.text(membersDigest)
  writer.list(holders, (position) => writer.varint(position))
  const payload = writer.finish().toString('base64url')
  return payload + sealer.seal('', '', DOMAIN + payload)
}

/** Returns null if the id is malformed, altered, or sealed for another cluster. */
export function openSnapshotId(token: string, sealer: Sealer): SnapshotId | null {
  if (token.length > SNAPSHOT_ID_CHARS_MAX || !TOKEN.test(token)) return null
  const payload = token.slice(0, -SEAL_CHARS)
  if (!sealer.verify('', '', DOMAIN + payload, token.slice(-SEAL_CHARS))) return null
  try {
    const reader = new ByteReader(Buffer.from(payload, 'base64url'))
    if (reader.u8() !== FORMAT) return null
    const nonce = reader.hex(NONCE_BYTES)
    const takenAtMs = reader.varint()
    const membersDigest = reader.text()
    const holders = reader.list(1, () => reader.varint())
    reader.end()
    return { nonce, takenAtMs, membersDigest, holders }
  } catch (error) {
    if (error instanceof MalformedBytes) return null
    throw error
  }
}
