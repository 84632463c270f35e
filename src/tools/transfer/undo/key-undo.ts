// Puts one key back to its earlier values.
//
// A value is replaced or deleted with the ETag of the read that found it still as in the later point, so the write
// replaces nothing that was not seen, even if it arrives late. A counter gets the difference, and a set or map the
// elements that differ, so that concurrent changes merge with it.

import { hash, randomUUID } from 'node:crypto'
import type { Failure } from '../../../clients/client/operations.ts'
import type { Value } from '../../../support/export-record.ts'
import { CommandError, EXIT } from '../../command/exit-status.ts'
import { escapeText, quote } from '../../command/text.ts'
import { type Change, hasExpired, isUnchanged } from '../archive/stretch-changes.ts'
import type { Bucket } from '../buckets.ts'
import { changesOf, type DataType, sumOf } from '../data-types.ts'
import { type Acknowledgement, isPut, type KeyJob, type Reading, type Step, type Write } from '../key-loop.ts'
import type { Found, Put } from '../key-store.ts'
import { areOldestOf, hasSameExpiry } from '../write-plan.ts'

/**
 * `due`: the key is as in the later point, or as an undo has left it halfway. `same`: it is as in both points, because
 * their difference has expired. `back`: a write has given it its earlier values. `changed`: it has changed again.
 */
export type KeyState = 'due' | 'same' | 'back' | 'changed'

/** What the archive shows of a key. */
export interface KeyPast {
  /** A point since the stretch has it otherwise than the later point. */
  readonly hasChanged: boolean
  /** An undo may have written it. */
  readonly isBegun: boolean
}

/** A set or map that expires within this time may do so between its read and its write. */
const SOON_MS = 60_000

export function stateOf(change: Change, stored: readonly Value[], past: KeyPast, bucket: Bucket): KeyState {
  const nowMs = Date.now()
  const isAsLater = !past.hasChanged && isUnchanged(change.after, stored, nowMs)
  if (isUnchanged(change.before, stored, nowMs)) return isAsLater ? 'same' : 'back'
  return isAsLater || (past.isBegun && isHalfway(change, stored, bucket)) ? 'due' : 'changed'
}

/** Siblings come back one at a time, and a counter that needs another expiry is deleted first. */
export function takesSeveralWrites({ before, after }: Change, { dataType }: Bucket): boolean {
  const [wanted, replaced] = [before[0], after[0]]
  if (dataType !== 'counter') return before.length > 1
  return wanted !== undefined && replaced !== undefined && !hasSameExpiry(wanted, replaced)
}

function isHalfway(change: Change, stored: readonly Value[], bucket: Bucket): boolean {
  if (!takesSeveralWrites(change, bucket)) return false
  return bucket.dataType === 'counter' ? stored.length === 0 : areFirstOf(liveValues(change.before), stored)
}

function areFirstOf(wanted: readonly Value[], stored: readonly Value[]): boolean {
  return stored.length > 0 && areOldestOf(wanted, stored, hasSameExpiry)
}

export function liveValues(values: readonly Value[]): Value[] {
  const nowMs = Date.now()
  return values.filter((value) => !hasExpired(value, nowMs))
}

export class KeyUndo implements KeyJob {
  readonly key: string
  readonly relaxesLimits: boolean
  /** Null until the job has ended. With `written`, its own write has put the key back. */
  outcome: 'written' | Exclude<KeyState, 'due'> | null = null
  readonly #bucket: Bucket
  readonly #stretchId: string
  readonly #past: KeyPast
  #change: Change
  /** What remains to be written, in order, before the key is back or must be read again. */
  #writes: readonly Write[] = []
  /** What the latest read has found. */
  #stored: readonly Value[] = []
  /** The latest write that has taken effect, or may have. */
  #sent: Write | null = null

  constructor(change: Change, past: KeyPast, bucket: Bucket, stretchId: string) {
    this.key = change.key
    this.relaxesLimits = change.before.length > 1 || bucket.dataType !== null
    this.#change = change
    this.#past = past
    this.#bucket = bucket
    this.#stretchId = stretchId
  }

  begin(): Step {
    return 'read'
  }

  afterRead(reading: Reading): Step {
    if (reading === 'lost') throw new CommandError(`cannot read ${this.#subject}: its value is lost`)
    const sent = this.#sent
    const past = { ...this.#past, isBegun: this.#past.isBegun || sent !== null }
    const state = stateOf(this.#change, reading.values, past, this.#bucket)
    // The siblings that are back so far may expire before the next one is written.
    const hasLapsed = reading.values.length === 0 && sent !== null && isPut(sent) && hasExpired(sent.value, Date.now())
    if (state !== 'due' && !(state === 'changed' && hasLapsed))
      return this.#end(state === 'back' && sent !== null ? 'written' : state)
    this.#stored = reading.values
    this.#writes = this.#writesFor(reading)
    return this.#writes[0] as Write
  }

  afterWrite({ sum }: Acknowledgement): Step {
    const [written, ...rest] = this.#writes
    this.#sent = written ?? null
    this.#writes = rest
    if (rest[0] !== undefined) return rest[0]
    // The node knows the increment from an earlier run, so a later change has brought the counter to this sum again.
    if (sum !== undefined && this.#stored[0] && BigInt(sum) === sumOf(this.#stored[0])) return this.#end('changed')
    const wanted = liveValues(this.#change.before)
    const isBack = written && isPut(written) ? written.value === wanted.at(-1) || this.#bucket.dataType : !wanted[0]
    return isBack ? this.#end('written') : 'read'
  }

  afterDoubt(write: Write): Step {
    this.#sent = write
    return isPut(write) && write.idempotencyKey !== undefined ? write : 'read'
  }

  /** The node's clock is ahead of this one. */
  afterExpiry({ value }: Put): Step {
    const before = this.#change.before.filter(({ expiresAtMs }) => expiresAtMs !== value.expiresAtMs)
    const after = this.#change.after.filter(({ expiresAtMs }) => expiresAtMs !== value.expiresAtMs)
    this.#change = { ...this.#change, before, after }
    return 'read'
  }

  fail({ message }: Failure, isRefusal: boolean): void {
    const status = isRefusal ? EXIT.failed : EXIT.quorumNotMet
    throw new CommandError(`cannot write ${this.#subject}: ${escapeText(message)}`, status)
  }

  get #subject(): string {
    return `${quote(this.key)} in ${quote(this.#bucket.name)}`
  }

  #writesFor(found: Found): Write[] {
    const { key } = this
    const { dataType, isAtomic } = this.#bucket
    const { values: stored, etag } = found
    const context = isAtomic ? undefined : (found.context ?? undefined)
    const wanted = liveValues(this.#change.before)
    const [first] = wanted
    if (first === undefined) return [{ key, etag, context }]
    if (dataType !== null) return this.#differenceTo(first, found, dataType)
    const put = { key, ttl: undefined, onlyIfAbsent: false }
    const sibling = areFirstOf(wanted, stored) ? wanted[stored.length] : undefined
    // A sibling replaces nothing, so it takes no condition. A repetition for the same state counts once.
    if (sibling !== undefined) return [{ ...put, value: sibling, idempotencyKey: this.#idOf(`beside ${etag}`) }]
    return [{ ...put, value: first, context, ...(stored.length === 0 ? { onlyIfAbsent: true } : { ifMatch: etag }) }]
  }

  #differenceTo(wanted: Value, { values: [stored], etag, context }: Found, dataType: DataType): Write[] {
    const { key } = this
    const put = { key, ttl: undefined, onlyIfAbsent: false, context: context ?? undefined }
    const keepsExpiry = stored !== undefined && hasSameExpiry(wanted, stored)
    if (dataType === 'counter') {
      // No increment changes the expiry of a counter that exists.
      if (stored !== undefined && !keepsExpiry) return [{ key, etag }]
      // These idempotency keys are the same in every run, because a read may miss the increment of a run that stopped.
      const idOf = (part: number): string => this.#idOf(`${stored ? 'difference' : 'whole'} ${part}`)
      return changesOf(dataType, wanted, stored).map((change, part) => ({
        ...put,
        value: wanted,
        change,
        idempotencyKey: idOf(part),
      }))
    }
    const isLasting = stored !== undefined && !hasExpired(stored, Date.now() + SOON_MS)
    // An update without an expiry leaves a concurrent renewal in place.
    const value = keepsExpiry && isLasting ? { ...wanted, expiresAtMs: undefined } : wanted
    const changes = changesOf(dataType, wanted, stored, keepsExpiry || isLasting ? 'differing' : 'all')
    return changes.map((change) => ({ ...put, value, change, idempotencyKey: randomUUID() }))
  }

  #idOf(step: string): string {
    return hash('sha256', JSON.stringify([this.#stretchId, this.key, step]), 'base64url')
  }

  #end(outcome: NonNullable<KeyUndo['outcome']>): 'done' {
    this.outcome = outcome
    return 'done'
  }
}
