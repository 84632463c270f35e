// The operations on an atomic key. A command is a list of steps that run together, in order, each under its own
// condition and with its own result: `[get, put]` returns the value that it replaces.
//
// To add an operation, append it to `OPS` and give it an entry in `CHANGES`. A new condition goes into `CONDITIONS` and
// `HOLDS`. Operations, conditions and statuses are encoded as their indexes in these lists
// (atomic/model/command-fields.ts), so the lists are append-only. An operation's name is also hashed into the fingerprint
// of an idempotent command.

import type { Growth } from '../../../core/quota.ts'
import { contentBytesOf } from '../../../core/causality/expiry.ts'
import { type Content, NO_META } from '../../../core/causality/version.ts'
import { hasRoomForCombined } from '../../../core/combined-writes.ts'
import { appendedBytes } from './appended-bytes.ts'
import { COLLECTION_TYPES, collectionTypeOf } from './collections.ts'

export const OPS = [
  'get',
  'put',
  'delete',
  'touch',
  'increment',
  'replace',
  'append',
  'strlen',
  'program',
  'clear',
] as const
export const CONDITIONS = [
  'always',
  'exists',
  'absent',
  'version',
  'has-ttl',
  'no-ttl',
  'extends',
  'shortens',
  'shortens-existing-ttl',
  'revision',
] as const
/** Every status but `done` means that the step changed nothing. Only commands on a lock get `decided` (`lock.ts`). */
export const STATUSES = ['done', 'unmet', 'absent', 'not-an-integer', 'overflow', 'wrong-type', 'decided'] as const

export type Op = (typeof OPS)[number]
export type Condition = (typeof CONDITIONS)[number]
export type Status = (typeof STATUSES)[number]

export interface Step {
  readonly op: Op
  readonly condition: Condition
  /** For the conditions `version` and `revision`: the value or the key must have one of these. */
  readonly versions: readonly number[]
  /** For `put`, `append`, `program`, and `replace`, which is a `put` that keeps the expiry. */
  readonly content: Content | null
  /**
   * The expiry for `put`, `touch`, and an `increment` or `replace` that creates the key. `ttlMs` counts from the round, and
   * `expiresAtMs` takes precedence. If both are null, the value does not expire. The conditions `extends` and
   * `shortens` compare this expiry with the value's.
   */
  readonly ttlMs: number | null
  readonly expiresAtMs: number | null
  /** For `increment`, the amount. For `append`, the greatest length that the value may reach. */
  readonly by: bigint | null
  /** If set, the step fails with `wrong-type` when the value is a hash, set or sorted set. */
  readonly needsString?: true | undefined
  /** For `put`, `replace` and `increment`: how many of a client's writes the step stands for. Each takes a revision. */
  readonly combines?: number | undefined
}

/**
 * An unconditional read. It is also the template for other steps: spread it, and override the fields that they need.
 */
export const GET: Step = {
  op: 'get',
  condition: 'always',
  versions: [],
  content: null,
  ttlMs: null,
  expiresAtMs: null,
  by: null,
}

/** Reads everything about the key except its content. */
export const STAT: Step = { ...GET, op: 'strlen' }

/** A step's status, and the state of the key after it. */
export interface StepResult {
  readonly status: Status
  /** Whether the key had a value before the step. */
  readonly existed: boolean
  readonly revision: number
  /** 0 if the key has no value. */
  readonly version: number
  /** When the value was written. If the key has no value, this is its `removedAtMs` before the step, or 0. */
  readonly writtenAtMs: number
  readonly expiresAtMs: number | null
  /** For `get`. For `program`, its reply. */
  readonly content: Content | null
  /**
   * For `increment`, the new value. For `append` and `strlen`, the value's length in bytes. With `wrong-type`, the
   * position of the value's type in `COLLECTION_TYPES`.
   */
  readonly sum: bigint | null
}

export interface Value {
  readonly content: Content
  /** The revision that wrote the content. It is the ETag, so a touch leaves it unchanged. */
  readonly version: number
  readonly writtenAtMs: number
  readonly expiresAtMs: number | null
}

/** The part of a register that steps read and change. */
export interface Cell {
  readonly revision: number
  readonly value: Value | null
  /** When the last value was deleted or expired, if the key is absent and that is known. */
  readonly removedAtMs?: number | undefined
}

/** The cells of several keys, by key. */
export type Cells = ReadonlyMap<string, Cell>

const HOLDS: Readonly<Record<Condition, (value: Value | null, step: Step, at: Moment) => boolean>> = {
  always: () => true,
  exists: (value) => value !== null,
  absent: (value) => value === null,
  version: (value, { versions }) => value !== null && versions.includes(value.version),
  'has-ttl': (value) => value !== null && value.expiresAtMs !== null,
  'no-ttl': (value) => value !== null && value.expiresAtMs === null,
  extends: (value, step, at) => value !== null && (expiryOf(step, at) ?? Infinity) > (value.expiresAtMs ?? Infinity),
  shortens: (value, step, at) => value !== null && (expiryOf(step, at) ?? Infinity) < (value.expiresAtMs ?? Infinity),
  'shortens-existing-ttl': (value, step, at) => HOLDS['has-ttl'](value, step, at) && HOLDS.shortens(value, step, at),
  revision: (_value, { versions, combines = 1 }, { version }) => versions.includes(version - combines),
}

/** Returns the next value, which is the same object if nothing changes, or why the step does not apply. */
type Change = (value: Value | null, step: Step, at: Moment) => Value | null | Exclude<Status, 'done'>

interface Moment {
  readonly nowMs: number
  /** The revision that a change gets. */
  readonly version: number
}

const CHANGES: Readonly<Record<Op, Change>> = {
  get: (value) => value ?? 'absent',
  put: (_value, step, at) => written(step.content ?? EMPTY, expiryOf(step, at), at),
  delete: () => null,
  touch: (value, step, at) => (value === null ? 'absent' : { ...value, expiresAtMs: expiryOf(step, at) }),
  increment: (value, step, at) => {
    const before = value === null ? 0n : integerOf(value.content.bytes)
    if (before === null) return 'not-an-integer'
    const sum = before + (step.by ?? 0n)
    if (!isInt64(sum)) return 'overflow'
    if (step.combines !== undefined && !hasRoomForCombined(before)) return 'overflow'
    const content = { ...(value?.content ?? EMPTY), bytes: Buffer.from(String(sum), 'latin1') }
    return written(content, value === null ? expiryOf(step, at) : value.expiresAtMs, at)
  },
  replace: (value, step, at) =>
    written(step.content ?? EMPTY, value === null ? expiryOf(step, at) : value.expiresAtMs, at),
  append: (value, step, at) => {
    const head = value?.content ?? EMPTY
    const tail = step.content ?? EMPTY
    if (head.bytes.length + tail.bytes.length > (step.by ?? 0n)) return 'overflow'
    const content = value === null ? tail : { ...head, bytes: appendedBytes(head.bytes, tail.bytes) }
    return written(content, value?.expiresAtMs ?? null, at)
  },
  strlen: (value) => value ?? 'absent',
  // `key-commands/serial-batch.ts` runs programs, outside any round.
  program: () => 'unmet',
  // Like `delete`, but raises the revision even if the key is absent, because a program may have set and then deleted
  // it.
  clear: () => null,
}

export const EMPTY: Content = { contentType: 'text/plain', meta: NO_META, bytes: Buffer.alloc(0) }

function written(content: Content, expiresAtMs: number | null, { nowMs, version }: Moment): Value {
  return { content, version, writtenAtMs: nowMs, expiresAtMs }
}

function expiryOf({ ttlMs, expiresAtMs }: Step, { nowMs }: Moment): number | null {
  return expiresAtMs ?? (ttlMs === null ? null : nowMs + Math.ceil(ttlMs))
}

/** Removes an expired value. That is a change like any other, so it counts only once its round has succeeded. */
export function afterExpiry(cell: Cell, nowMs: number): Cell {
  const expiresAtMs = cell.value?.expiresAtMs ?? Infinity
  return expiresAtMs <= nowMs ? { revision: cell.revision + 1, value: null, removedAtMs: expiresAtMs } : cell
}

/** Returns the same cell if the step changes nothing. */
export function applyStep(
  before: Cell,
  step: Step,
  nowMs: number,
): { readonly cell: Cell; readonly result: StepResult } {
  const version = before.revision + (step.combines ?? 1)
  const at = { nowMs, version }
  const wrongType = step.needsString && before.value ? collectionTypeOf(before.value.content) : null
  const next = wrongType ? 'wrong-type' : changeIfHolds(before.value, step, at)
  const status = typeof next === 'string' ? next : 'done'
  const isSame = typeof next === 'string' || (next === before.value && step.op !== 'clear')
  const cell = isSame ? before : changedCell(version, next, nowMs)
  const { revision, value } = cell
  const shown = status === 'done' ? value?.content : undefined
  let sum: bigint | null = null
  if (shown) sum = sumOf(step.op, shown)
  else if (wrongType) sum = BigInt(COLLECTION_TYPES.indexOf(wrongType))
  const result: StepResult = {
    status,
    existed: before.value !== null,
    revision,
    version: value?.version ?? 0,
    writtenAtMs: value?.writtenAtMs ?? before.removedAtMs ?? 0,
    expiresAtMs: value?.expiresAtMs ?? null,
    content: shown && step.op === 'get' ? shown : null,
    sum,
  }
  return { cell, result }
}

export function changedCell(revision: number, value: Value | null, atMs: number): Cell {
  return value === null ? { revision, value, removedAtMs: atMs } : { revision, value }
}

function changeIfHolds(value: Value | null, step: Step, at: Moment): ReturnType<Change> {
  return HOLDS[step.condition](value, step, at) ? CHANGES[step.op](value, step, at) : 'unmet'
}

/**
 * A first step with the condition `revision` guards its whole command. Given that step's result, returns the result for
 * every later step if the guard failed, and otherwise null.
 */
export function afterGuard([first]: readonly Step[], result: StepResult): StepResult | null {
  return first?.condition === 'revision' && result.status === 'unmet' ? result : null
}

/**
 * Makes a delete leave a tombstone even if the key is absent, so that a lost key does not come back if its files are
 * recovered.
 */
export function withTombstone(step: Step): Step {
  return step.op === 'delete' ? { ...step, op: 'clear' } : step
}

/** Whether the step would have another effect or reply if an absent key had a value. A program checks its own steps. */
export function dependsOnValue({ op, condition }: Step): boolean {
  return condition !== 'always' || !(op === 'put' || op === 'delete' || op === 'clear' || op === 'program')
}

/** Whether an operation of a transaction leaves its key alone. */
export function isReading({ op }: { readonly op: Op | 'check' }): boolean {
  return op === 'get' || op === 'check'
}

/** What a change does to a key. One that comes or goes counts `keyBytes` too, but an integer may gain digits for free. */
export function growthOf(before: Value | null, after: Value | null, keyBytes: number = 0): Growth {
  const areIntegers = [before, after].every((value) => value !== null && integerOf(value.content.bytes) !== null)
  const sizeOf = (value: Value | null): number =>
    value === null ? 0 : keyBytes + contentBytesOf(value) - (areIntegers ? value.content.bytes.length : 0)
  return { isNewKey: before === null && after !== null, bytes: sizeOf(after) - sizeOf(before) }
}

function sumOf(op: Op, content: Content): bigint | null {
  if (op === 'increment') return integerOf(content.bytes)
  return op === 'append' || op === 'strlen' ? BigInt(content.bytes.length) : null
}

export function isInt64(value: bigint): boolean {
  return BigInt.asIntN(64, value) === value
}

const INT64_CHARS_MAX = 20

/**
 * Reads a signed 64-bit integer in its shortest decimal form, without a plus sign or spaces. Null for anything else.
 */
export function parseInt64(text: string): bigint | null {
  if (text.length > INT64_CHARS_MAX || !/^(?:0|-?[1-9]\d*)$/.test(text)) return null
  const value = BigInt(text)
  return isInt64(value) ? value : null
}

function integerOf(bytes: Uint8Array): bigint | null {
  return bytes.length > INT64_CHARS_MAX ? null : parseInt64(String.fromCharCode(...bytes))
}
