// The loop of `transaction`: run the caller's function on plain reads, keep its writes, and commit them on the condition
// that all it read is unchanged. The reads happen at different instants, so a function that writes nothing, or throws,
// has its reads checked too before the caller sees its outcome.
//
// A function that only reads many busy keys might never pass that check. So after a failed check, the next run gets those
// keys from one read-only transaction. If it reads no others and writes nothing, it has seen one instant and is done.

import type { Transaction } from './bucket-api.ts'
import { beforeWrite, checkFlag, checkName, invalid, shown, shownKey } from './arguments.ts'
import type { Call } from './call.ts'
import { ConflictError, isConflict, QuorateError } from './errors.ts'
import { type Expiry, hasKeptExpiryPassed, keptExpiry } from './kept-expiry.ts'
import { requireAtomic } from './key-operations.ts'
import { type Content, NO_META, type Operation, type StoredSibling, type Success } from './operations.ts'
import type { Session } from './session.ts'
import { digitsOf, INCREMENT_TYPE } from './stored-forms.ts'
import { clock } from './time.ts'
import { recordedResult, recordPut } from './transaction-record.ts'
import { sendTransaction } from './transaction-request.ts'
import type { TransactionIncrementOptions, TransactionSetOptions } from './types.ts'
import { afterConflict, conditionOn } from './update.ts'

/** What a transaction needs of its bucket's handle. The functions that return an operation check their arguments. */
export interface TransactionBucket<T> {
  readonly name: string
  keysOf(keys: Iterable<string>): string[]
  read(key: string): Promise<Success>
  decode(key: string, stored: readonly StoredSibling[]): T | undefined
  put(key: string, value: T, options: TransactionSetOptions): Operation
  increment(key: string, by: number | bigint, options: TransactionIncrementOptions): Operation
  /** Throws if the codec does not mean the stored value as digits. Null if it always does. */
  readonly checkIncrement: ((key: string, stored: readonly StoredSibling[]) => void) | null
}

type Reads = ReadonlyMap<string, Success>

/** `recordKey` is null without an idempotency key. */
export async function transact<T, R>(
  session: Session,
  call: Call,
  bucket: TransactionBucket<T>,
  body: (tx: Transaction<T>) => R | PromiseLike<R>,
  recordKey: string | null,
): Promise<R> {
  const { name } = bucket
  await requireAtomic(session, call, name, 'transaction')
  let snapshotKeys: readonly string[] = []
  for (let round = 0; ; round++) {
    const startedAt = clock.now()
    const snapshot = await readSnapshot(session, call, name, snapshotKeys)
    call.throwIfStopped()
    const run = new Run(bucket, call, snapshot)
    if (recordKey !== null) {
      // Like every read, this one becomes a condition, so only one of several concurrent calls commits.
      const [record] = (await run.read(recordKey)).values
      if (record !== undefined) return recordedResult(name, recordKey, record) as R
      call.throwIfStopped()
    }
    const [outcome] = await Promise.allSettled([(async () => body(run.tx))()])
    const { reads, writes } = await run.end(outcome.status === 'fulfilled')
    for (const write of writes) session.warnings.checkAtomicWrite(write)
    if (recordKey !== null && outcome.status === 'fulfilled' && writes.length > 0)
      writes.push(beforeWrite(() => recordPut(name, recordKey, outcome.value)))
    const sawOneInstant = [...reads.keys()].every((key) => snapshot.has(key))
    if ((writes.length === 0 && sawOneInstant) || (await commit(session, call, name, reads, writes))) {
      if (outcome.status === 'rejected') throw outcome.reason
      return outcome.value
    }
    snapshotKeys = writes.length === 0 ? [...reads.keys()] : []
    if (writes.length > 0 || snapshot.size > 0)
      await afterConflict(call, `transaction in bucket ${shown(name)}`, round, clock.now() - startedAt)
  }
}

/** Returns false if a key has changed or expired since it was read. */
async function commit(
  session: Session,
  call: Call,
  bucket: string,
  reads: Reads,
  writes: readonly Operation[],
): Promise<boolean> {
  // The node locks keys in this order, and stops as soon as one of the leading checks fails.
  const sorted = [...reads].sort(([a], [b]) => (a < b ? -1 : 1))
  const checks = sorted.map(([key, found]): Operation => ({ op: 'get', bucket, key, ...conditionOn(found) }))
  try {
    await sendTransaction(session, call, bucket, checks, writes)
    return true
  } catch (error) {
    if (isConflict(error, 'precondition-failed') || hasKeptExpiryPassed(error, writes)) return false
    // A bucket that only its first write will make atomic has no keys that could have changed.
    const isUnwritten = isConflict(error, 'wrong-bucket-mode') && error.problem?.['configured'] === false
    if (isUnwritten && writes.length === 0 && [...reads.values()].every(({ status }) => status === 404)) return true
    throw error
  }
}

/** Leaves out the keys whose values do not fit in one response. */
async function readSnapshot(session: Session, call: Call, bucket: string, keys: readonly string[]): Promise<Reads> {
  if (keys.length === 0) return new Map()
  const gets = keys.map((key): Operation => ({ op: 'get', bucket, key }))
  return sendTransaction(session, call, bucket, [], gets).catch((error: unknown) => {
    if (error instanceof QuorateError && error.code === 'transaction-too-large') return new Map()
    throw error
  })
}

/** One run of the caller's function. */
class Run<T> {
  readonly #bucket: TransactionBucket<T>
  readonly #call: Call
  readonly #snapshot: Reads
  readonly #reads = new Map<string, Promise<Success>>()
  /** For each key: at most one put or delete, and then any increments. */
  readonly #writes = new Map<string, Operation[]>()
  /** The keys whose put takes the expiry of the stored value, if there is one. */
  readonly #keepingExpiry = new Set<string>()
  #hasEnded = false

  readonly tx: Transaction<T> = {
    get: (key: string) => this.#get(key),
    getMany: async (keys: Iterable<string>) => {
      this.#checkOpen()
      return Promise.all(this.#bucket.keysOf(keys).map((key) => this.#get(key)))
    },
    set: (key, value, options = {}) => this.#set(key, value, options),
    delete: (key) => this.#write(key, () => ({ op: 'delete', bucket: this.#bucket.name, key })),
    increment: (key, by = 1, options = {}) => this.#write(key, () => this.#bucket.increment(key, by, options)),
  }

  constructor(bucket: TransactionBucket<T>, call: Call, snapshot: Reads) {
    this.#bucket = bucket
    this.#call = call
    this.#snapshot = snapshot
  }

  /**
   * Waits for the reads that the function has left behind, because they share the call with the commit. A function that has
   * thrown has no writes.
   */
  async end(hasReturned: boolean): Promise<{ readonly reads: Reads; readonly writes: Operation[] }> {
    this.#hasEnded = true
    if (hasReturned) for (const key of this.#keepingExpiry) void this.read(key)
    const settled = await Promise.allSettled([...this.#reads].map(async ([key, read]) => [key, await read] as const))
    const reads = new Map(settled.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : [])))
    if (!hasReturned) return { reads, writes: [] }
    await this.#copyExpiries()
    await this.#checkIncrements()
    return { reads, writes: [...this.#writes.values()].flat() }
  }

  async #copyExpiries(): Promise<void> {
    for (const key of this.#keepingExpiry) {
      const [stored] = (await this.read(key)).values
      const [put, ...increments] = this.#writes.get(key) ?? []
      if (stored === undefined || put === undefined) continue
      this.#writes.set(key, [withExpiry(put, keptExpiry(stored.expiresAt)), ...increments])
    }
  }

  /** Its reads do not become conditions of the commit, so that increments of one key still do not conflict. */
  async #checkIncrements(): Promise<void> {
    const { checkIncrement } = this.#bucket
    if (checkIncrement === null) return
    for (const [key, writes] of this.#writes) {
      const [first] = writes
      if (first === undefined || writes.at(-1)?.op !== 'increment') continue
      if (first.op !== 'increment') checkIncrement(key, applied([], first))
      else checkIncrement(key, (await (this.#reads.get(key) ?? this.#bucket.read(key))).values)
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

  async #get(key: string): Promise<T | undefined> {
    this.#checkOpen()
    checkName('key', key)
    const writes = [...(this.#writes.get(key) ?? [])]
    const isReplaced = writes[0] !== undefined && writes[0].op !== 'increment'
    let stored = isReplaced ? [] : (await this.read(key)).values
    for (const write of writes) {
      if (write.op === 'increment') this.#bucket.checkIncrement?.(key, stored)
      stored = applied(stored, write)
    }
    return this.#bucket.decode(key, stored)
  }

  /** The key's state before this run's writes. The commit requires that it is unchanged. */
  read(key: string): Promise<Success> {
    const read = this.#reads.get(key) ?? Promise.resolve(this.#snapshot.get(key) ?? this.#bucket.read(key))
    this.#reads.set(key, read)
    return read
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
  if (op !== 'increment') return content === undefined ? [] : [unwritten(content)]
  const digits = before === undefined ? '0' : digitsOf(before.value)
  const refusal = (code: string, why: string): Error =>
    new ConflictError(code, `increment of ${shownKey(bucket, key)} failed: ${why}`, { outcome: 'not-applied' })
  if (digits === null) throw refusal('not-an-integer', 'its value is not a 64-bit integer')
  const sum = BigInt(digits) + BigInt(by)
  if (BigInt.asIntN(64, sum) !== sum) throw refusal('integer-overflow', 'the sum does not fit in 64 bits')
  const value = Buffer.from(String(sum))
  return [before === undefined ? unwritten({ bytes: value, contentType: INCREMENT_TYPE }) : { ...before, value }]
}

function unwritten({ bytes, contentType, contentEncoding, meta = NO_META }: Content): StoredSibling {
  const notYet = { version: '', timestamp: new Date(), expiresAt: null }
  return { value: bytes, contentType, contentEncoding: contentEncoding ?? null, meta, ...notYet }
}
