// The causal context in the form that a client holds: an opaque, canonical base64url token, sealed to one cluster and
// key. The caller supplies the keyed hash for the seal. Invariant: `open(seal(x)) = x`, and any other text is rejected.

import { ByteReader, ByteWriter, tryDecode } from '../bytes.ts'
import { DotSet } from './dot-set.ts'
import { hybridFromMs, type HybridTime, timestampAfter } from './hybrid-clock.ts'
import { latestTombstones, tombstonesSince, uniteTokenTombstones } from '../at-most-once/attempts.ts'
import { IDEMPOTENCY_WINDOW_MS, type TokenTombstone } from '../at-most-once/tokens.ts'
import { decodeTokenTombstones, encodeTokenTombstones } from '../at-most-once/token-tombstone-bytes.ts'

export interface CausalContext {
  /** Every dot of this key that the client has seen. */
  readonly seen: DotSet
  /** The greatest timestamp seen. A write with this context gets a later one. */
  readonly timestamp: HybridTime
  /**
   * Token tombstones for the versions seen and for the versions that those superseded. A write with this context
   * delivers them to every replica. Without them, a replica that missed one attempt during a network partition would
   * keep a duplicate attempt as a sibling.
   */
  readonly tokenTombstones: readonly TokenTombstone[]
  /** The generation of the bucket that the context comes from; absent for generation 0. */
  readonly generation?: number
  /**
   * Whether a DELETE or a `remove` with this context keeps the named element or field. This function is not part of the
   * sealed token; see `support/narrowed-context.ts`.
   */
  readonly spares?: (name: string) => boolean
}

export const EMPTY_CONTEXT: CausalContext = { seen: DotSet.empty(), timestamp: 0, tokenTombstones: [] }

/**
 * The limit on a context's token tombstones. A context carries those of the versions seen, and adds those of superseded
 * writes up to this total. Each takes about 30 characters.
 */
export const CONTEXT_TOMBSTONES_MAX = 32

const WINDOW: HybridTime = hybridFromMs(IDEMPOTENCY_WINDOW_MS)

/** Selects the token tombstones that a context with `timestamp` carries: the latest `max` in the idempotency window. */
export function tombstonesToCarry(
  tokenTombstones: readonly TokenTombstone[],
  timestamp: HybridTime,
  max: number,
): readonly TokenTombstone[] {
  return latestTombstones(tombstonesSince(tokenTombstones, timestamp - WINDOW), Math.max(0, max))
}

/** Longest token in characters. */
export const CONTEXT_TOKEN_MAX = 4096

/**
 * The length of a seal. Like the payload's length it is a multiple of four, so a token is canonical base64url by
 * construction.
 */
export const SEAL_CHARS = 12

/** A keyed hash, as `SEAL_CHARS` base64url characters, over the cluster, bucket, key and payload (as text). */
export interface Sealer {
  seal(bucket: string, key: string, payload: string): string
  verify(bucket: string, key: string, payload: string, seal: string): boolean
}

const FORMAT = 3
/** Like `FORMAT`, with a generation above 0 in front. */
const FORMAT_WITH_GENERATION = 4

/**
 * Returns null if the token would exceed `CONTEXT_TOKEN_MAX`, because the seen dots are never truncated. The oldest
 * token tombstones are dropped if they do not fit: retries may then be recognized less often, but a write supersedes
 * nothing extra.
 */
export function sealContext(context: CausalContext, bucket: string, key: string, sealer: Sealer): string | null {
  const bytes = encodeToFit(context)
  if (charsOf(bytes) > CONTEXT_TOKEN_MAX) return null
  const payload = bytes.base64url()
  return payload + sealer.seal(bucket, key, payload)
}

function encodeToFit(context: CausalContext): ByteWriter {
  let bytes = encode(context)
  for (let max = context.tokenTombstones.length >> 1; charsOf(bytes) > CONTEXT_TOKEN_MAX; max >>= 1) {
    bytes = encode({ ...context, tokenTombstones: latestTombstones(context.tokenTombstones, max) })
    if (max === 0) break
  }
  return bytes
}

/** The payload is padded to a multiple of three bytes, and three bytes take four characters. */
function charsOf(bytes: ByteWriter): number {
  return (bytes.length / 3) * 4 + SEAL_CHARS
}

/** Returns null if the token is malformed, altered, not canonical, or sealed for another cluster or key. */
export function openContext(token: string, bucket: string, key: string, sealer: Sealer): CausalContext | null {
  const end = token.length - SEAL_CHARS
  if (end < 4 || end % 4 !== 0 || token.length > CONTEXT_TOKEN_MAX) return null
  const payload = token.slice(0, end)
  // The seal covers the payload's text, not its bytes, so a different encoding of the same bytes is rejected.
  if (!sealer.verify(bucket, key, payload, token.slice(end))) return null
  const bytes = Buffer.from(payload, 'base64url')
  // The decoder skips characters outside the alphabet, which shortens its output.
  if (bytes.length * 4 !== end * 3) return null
  return tryDecode(decode, new ByteReader(bytes))
}

const ANY_SEAL: Sealer = { seal: () => '', verify: () => true }

/** Whether the text is a token of some key of some cluster. Its seal is not checked, so it must not be trusted. */
export function hasContextForm(text: string): boolean {
  return openContext(text, '', '', ANY_SEAL) !== null
}

const writer = new ByteWriter()

/** Pads with zeros to a multiple of three bytes, so that base64url needs no padding. The next call overwrites the result. */
function encode(context: CausalContext): ByteWriter {
  writer.begin()
  writer.u8(context.generation ? FORMAT_WITH_GENERATION : FORMAT)
  if (context.generation) writer.varint(context.generation)
  writer.varint(context.timestamp)
  context.seen.encode(writer)
  encodeTokenTombstones(writer, context.tokenTombstones, context.seen.actors())
  while (writer.length % 3 !== 0) writer.u8(0)
  return writer
}

function decode(reader: ByteReader): CausalContext | null {
  const format = reader.u8()
  const generation = format === FORMAT_WITH_GENERATION ? reader.varint() : 0
  if (format !== FORMAT && generation === 0) return null
  const timestamp = reader.varint()
  // A write with this context gets a later timestamp, which must still be a safe integer.
  if (!Number.isSafeInteger(timestampAfter(timestamp))) return null
  const seen = DotSet.decode(reader)
  const tokenTombstones = decodeTokenTombstones(reader, seen.actors())
  if (reader.remaining > 2) return null
  while (reader.remaining > 0) if (reader.u8() !== 0) return null
  return generation === 0 ? { seen, timestamp, tokenTombstones } : { seen, timestamp, tokenTombstones, generation }
}

/** The context of a client that has received both `a` and `b`. */
export function uniteContexts(a: CausalContext, b: CausalContext): CausalContext {
  if (a.generation !== b.generation) return (a.generation ?? 0) > (b.generation ?? 0) ? a : b
  return {
    ...a,
    seen: a.seen.union(b.seen),
    timestamp: Math.max(a.timestamp, b.timestamp),
    tokenTombstones: uniteTokenTombstones(a.tokenTombstones, b.tokenTombstones),
  }
}

/** The length that `sealContext` would produce, so that a coordinator can reject a write before sending it. */
export function contextTokenLength(context: CausalContext): number {
  return charsOf(encodeToFit(context))
}
