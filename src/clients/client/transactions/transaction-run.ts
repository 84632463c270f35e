// One run of a transaction's function. It notes what the function reads and keeps what it writes, but commits nothing.

import type { Transaction } from '../api/bucket-api.ts'
import { beforeWrite, checkFlag, checkName, checkOptions, checkType, invalid, shownKey } from '../arguments.ts'
import type { Call } from '../routing/call.ts'
import { ConflictError } from '../errors/errors.ts'
import { type Expiry, keptExpiry } from '../keys/kept-expiry.ts'
import type { Content, Operation, StoredSibling, Success } from '../operations.ts'
import { allChecks, type PendingCheck } from '../values/schemas.ts'
import { digitsOf, INCREMENT_TYPE, predictedSibling } from '../values/stored-forms.ts'
import { roundingError } from '../values/values.ts'
import { clock } from '../time.ts'
import { recordedResult, recordPut } from './transaction-record.ts'
import type { Reads } from './transaction-request.ts'
import type { DecodeOptions, OnDecodeError, TransactionIncrementOptions, TransactionSetOptions } from '../api/types.ts'

/** What a transaction needs of its bucket's handle. The functions that return an operation check their arguments. */
export interface TransactionBucket<T> {
  readonly name: string
  keysOf(keys: Iterable<string>): string[]
  read(call: Call, key: string): Promise<Success>
  decode(key: string, stored: readonly StoredSibling[], onError?: OnDecodeError): Promise<T | undefined>
  /** The numbers in these values that `decode` rounds. */
  roundedNumbers(stored: readonly StoredSibling[]): readonly string[]
  put(key: string, value: T, options: TransactionSetOptions): Operation & { readonly content: Content }
  checkWrite(key: string, value: T, content: Content): PendingCheck
  increment(key: string, by: number | bigint, options: TransactionIncrementOptions): Operation
  /** Throws if an increment would misread the value that the codec stored. Null if this codec needs no check. */
  readonly checkIncrement: ((key: string, stored: readonly StoredSibling[]) => void) | null
}

/** The state on which a function runs. */
export interface StartState {
  /** Stored keys that need not be read again. */
  readonly reads: Reads
  /** The uncommitted writes of earlier functions in the group, in order. */
  readonly writes: readonly Operation[]
}

/** The uncommitted result of one run. The caller may see the outcome only once the reads have been validated. */
export interface Draft<R = unknown> {
  readonly outcome: PromiseSettledResult<R>
  /** The stored keys on which the outcome depends. */
  readonly reads: Reads
  readonly writes: readonly Operation[]
  /** Whether the outcome comes from the record of an earlier call, so that the function did not run. */
  readonly isRecorded: boolean
  /** The time that the function took besides its reads. It is too low if they overlapped. */
  readonly ownMs: number
}

interface KeyState {
  readonly values: readonly StoredSibling[]
  readonly expiry: Expiry
}

/** Runs the transaction's function once. `recordKey` is null without an idempotency key. */
export async function runFunction<T, R>(
  call: Call,
  bucket: TransactionBucket<T>,
  body: (tx: Transaction<T>) => R | PromiseLike<R>,
  recordKey: string | null,
  start: StartState,
): Promise<Draft<R>> {
  call.throwIfStopped()
  const startedAt = clock.now()
  const run = new Run(bucket, call, start)
  if (recordKey !== null) {
    // Like every read, this one becomes a condition, so only one of several concurrent calls commits.
    const [record] = (await run.stateOf(recordKey)).values
    if (record !== undefined) {
      const value = recordedResult(bucket.name, recordKey, record) as R
      return { ...(await run.end(false)), outcome: { status: 'fulfilled', value }, isRecorded: true, ownMs: 0 }
    }
    call.throwIfStopped()
  }
  const [outcome] = await Promise.allSettled([run.perform(body)])
  const { reads, writes } = await run.end(outcome.status === 'fulfilled')
  if (recordKey !== null && outcome.status === 'fulfilled' && writes.length > 0)
    writes.push(beforeWrite(() => recordPut(bucket.name, recordKey, outcome.value, writes)))
  return { outcome, reads, writes, isRecorded: false, ownMs: clock.now() - startedAt - run.readingMs }
}

class Run<T> {
  readonly #bucket: TransactionBucket<T>
  readonly #call: Call
  readonly #start: StartState
  readonly #reads = new Map<string, Promise<Success>>()
  /** For each key: at most one put or delete, and then any increments. */
  readonly #writes = new Map<string, Operation[]>()
  /** The keys whose put takes the expiry of the stored value, if there is one. */
  readonly #keepingExpiry = new Set<string>()
  /** By key, the numbers that the function has been given with other digits. */
  readonly #rounded = new Map<string, readonly string[]>()
  /** The checks of the values that the function has set. */
  readonly #checks: PendingCheck[] = []
  #hasEnded = false
  /** Whether the codec has read a field that is unknown until an earlier function's write commits. */
  #needsEarlierCommit = false
  /** The total duration of this run's reads. */
  readingMs = 0

  readonly tx: Transaction<T> = {
    get: (key: string) => this.#get(key),
    getMany: async (keys: Iterable<string>, options: DecodeOptions = {}) => {
      this.#checkOpen()
      checkOptions(options, ['onDecodeError'])
      checkType('onDecodeError', options.onDecodeError, 'function')
      return Promise.all(this.#bucket.keysOf(keys).map((key) => this.#get(key, options.onDecodeError)))
    },
    set: (key, value, options = {}) => this.#set(key, value, options),
    delete: (key) => this.#write(key, () => ({ op: 'delete', bucket: this.#bucket.name, key })),
    increment: (key, by = 1, options = {}) => this.#write(key, () => this.#bucket.increment(key, by, options)),
  }

  constructor(bucket: TransactionBucket<T>, call: Call, start: StartState) {
    this.#bucket = bucket
    this.#call = call
    this.#start = start
  }

  /** Runs the function. A value that an asynchronous schema refuses counts as the function's own error. */
  async perform<R>(body: (tx: Transaction<T>) => R | PromiseLike<R>): Promise<R> {
    const result = await body(this.tx)
    this.#hasEnded = true
    await allChecks(this.#checks)
    return result
  }

  /**
   * Ends the run, and returns its reads and writes. It waits for pending reads, because they share the call with the
   * commit. A function that has thrown has no writes.
   */
  async end(hasReturned: boolean): Promise<{ readonly reads: Reads; readonly writes: Operation[] }> {
    this.#hasEnded = true
    if (hasReturned) for (const key of this.#keepingExpiry) void this.#read(key)
    const settled = await Promise.allSettled([...this.#reads].map(async ([key, read]) => [key, await read] as const))
    const reads = new Map(settled.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : [])))
    if (this.#needsEarlierCommit) throw new Error('the function must run after the commit of its group')
    if (!hasReturned) return { reads, writes: [] }
    beforeWrite(() => this.#checkRounding())
    await this.#copyExpiries()
    await this.#checkIncrements()
    return { reads, writes: [...this.#writes.values()].flat() }
  }

  /** Throws if the function sets a key that it has read with a rounded number, or copies that number to another key. */
  #checkRounding(): void {
    for (const [source, numbers] of this.#rounded) {
      for (const { key, content } of [...this.#writes.values()].flat()) {
        if (content === undefined) continue
        const text = Buffer.from(content.bytes).toString()
        const lost = numbers.find((number) => key === source || text.includes(String(Number(number))))
        if (lost !== undefined) throw roundingError(this.#bucket.name, source, lost)
      }
    }
  }

  async #copyExpiries(): Promise<void> {
    for (const key of this.#keepingExpiry) {
      const { values, expiry } = await this.stateOf(key)
      const [put, ...increments] = this.#writes.get(key) ?? []
      if (values.length === 0 || put === undefined) continue
      this.#writes.set(key, [withExpiry(put, expiry), ...increments])
    }
  }

  /**
   * Runs `checkIncrement` on each incremented key. These reads do not become conditions of the commit, so that
   * increments of one key still do not conflict.
   */
  async #checkIncrements(): Promise<void> {
    const { checkIncrement } = this.#bucket
    if (checkIncrement === null) return
    for (const [key, writes] of this.#writes) {
      const [first] = writes
      if (first === undefined || writes.at(-1)?.op !== 'increment') continue
      if (first.op !== 'increment') checkIncrement(key, applied([], first))
      else checkIncrement(key, this.#afterEarlierWrites(key, await (this.#reads.get(key) ?? this.#fetch(key))).values)
    }
  }

  #checkOpen(): void {
    this.#call.throwIfStopped()
    if (this.#hasEnded)
      throw invalid(
        'the transaction has ended; use tx only inside its function, and await its reads',
        'transaction-ended',
      )
  }

  #set(key: string, value: T, options: TransactionSetOptions): void {
    const earlier = this.#writes.get(key) ?? []
    const isStoredExpiryInForce = this.#keepingExpiry.has(key) || earlier.every(({ op }) => op === 'increment')
    this.#write(key, () => {
      const put = this.#bucket.put(key, value, options)
      checkFlag('keepTtl', options.keepTtl)
      this.#checks.push(this.#bucket.checkWrite(key, value, put.content))
      // After this run's own writes, the key has the expiry of the first that gave it a value.
      const creating = earlier.find(({ op }) => op !== 'delete')
      return options.keepTtl === true && creating !== undefined ? withExpiry(put, creating) : put
    })
    if (options.keepTtl === true && isStoredExpiryInForce) this.#keepingExpiry.add(key)
  }

  #write(key: string, operationOf: () => Operation): void {
    this.#checkOpen()
    const operation = beforeWrite(() => {
      checkName('key', key)
      return operationOf()
    })
    const earlier = operation.op === 'increment' ? this.#writes.get(key) : undefined
    if (earlier !== undefined) earlier.push(operation)
    else {
      this.#writes.set(key, [operation])
      this.#keepingExpiry.delete(key)
    }
  }

  async #get(key: string, onDecodeError?: OnDecodeError): Promise<T | undefined> {
    this.#checkOpen()
    checkName('key', key)
    const writes = [...(this.#writes.get(key) ?? [])]
    const isReplaced = writes[0] !== undefined && writes[0].op !== 'increment'
    if (isReplaced) await allChecks(this.#checks)
    let stored = isReplaced ? [] : (await this.stateOf(key)).values
    for (const write of writes) {
      if (write.op === 'increment') this.#bucket.checkIncrement?.(key, stored)
      stored = applied(stored, write)
    }
    const isUncommitted = !isReplaced && this.#start.writes.some((write) => write.key === key)
    const visible = isUncommitted ? stored.map((sibling) => this.#watched(sibling)) : stored
    const value = await this.#bucket.decode(key, visible, onDecodeError)
    const rounded = this.#bucket.roundedNumbers(stored)
    if (rounded.length > 0) this.#rounded.set(key, rounded)
    return value
  }

  /** Wraps an uncommitted sibling to detect reads of the fields that only a node can assign. */
  #watched(sibling: StoredSibling): StoredSibling {
    const watched = { ...sibling }
    for (const field of ['version', 'timestamp', 'expiresAt'] as const) {
      const get = (): unknown => {
        this.#needsEarlierCommit = true
        return sibling[field]
      }
      Object.defineProperty(watched, field, { get })
    }
    return watched
  }

  /** The key's state before this run's writes. The commit requires that the stored key is unchanged. */
  async stateOf(key: string): Promise<KeyState> {
    return this.#afterEarlierWrites(key, await this.#read(key))
  }

  #afterEarlierWrites(key: string, stored: Success): KeyState {
    let { values } = stored
    let expiry = keptExpiry(values[0]?.expiresAt ?? null)
    for (const write of this.#start.writes) {
      if (write.key !== key) continue
      // An increment sets the expiry only of a new key.
      if (write.op === 'put' || values.length === 0) expiry = write
      values = applied(values, write)
    }
    return { values, expiry }
  }

  #read(key: string): Promise<Success> {
    const read = this.#reads.get(key) ?? this.#fetch(key)
    this.#reads.set(key, read)
    return read
  }

  async #fetch(key: string): Promise<Success> {
    const startedAt = clock.now()
    const found = this.#start.reads.get(key) ?? (await this.#bucket.read(this.#call, key))
    this.readingMs += clock.now() - startedAt
    return found
  }
}

function withExpiry(put: Operation, { ttlMs, expiresAtMs, isExpiryKept }: Expiry): Operation {
  return { ...put, ttlMs, expiresAtMs, isExpiryKept }
}

/** What a key will hold after one of the function's own writes. */
function applied(
  [before]: readonly StoredSibling[],
  { op, bucket, key, content, by = '0' }: Operation,
): StoredSibling[] {
  if (op !== 'increment') return content === undefined ? [] : [predictedSibling(content)]
  const digits = before === undefined ? '0' : digitsOf(before.value)
  const refusal = (code: string, why: string): Error =>
    new ConflictError(code, `increment of ${shownKey(bucket, key)} failed: ${why}`, { outcome: 'not-applied' })
  if (digits === null) throw refusal('not-an-integer', 'its value is not a 64-bit integer')
  const sum = BigInt(digits) + BigInt(by)
  if (BigInt.asIntN(64, sum) !== sum) throw refusal('integer-overflow', 'the sum does not fit in 64 bits')
  const value = Buffer.from(String(sum))
  return [before === undefined ? predictedSibling({ bytes: value, contentType: INCREMENT_TYPE }) : { ...before, value }]
}
