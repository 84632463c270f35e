// What the client adds in atomic buckets, where a write must take effect at most once: a second attempt of a plain write
// could undo what another client wrote after the first.

import { randomUUID } from 'node:crypto'
import { shown } from './arguments.ts'
import type { Call } from './call.ts'
import type { Endpoint } from './endpoint.ts'
import { ConflictError, isConflict, type Outcome, type QuorateError } from './errors.ts'
import { bucketPath } from './http.ts'
import type { Failure, Operation, Success } from './operations.ts'
import type { Session } from './session.ts'
import type { SettingsCache } from './settings-cache.ts'
import { clock } from './time.ts'

/** The time allowed for a node to hear of a bucket that was just created through another. */
const SETTINGS_SPREAD_MS = 200

export function isLinearizable({ receipt }: Success): boolean {
  return receipt.guarantee === 'linearizable'
}

export class WriteAttempts {
  readonly #settings: SettingsCache
  readonly #call: Call
  readonly #operation: Operation
  #firstAt = 0
  #isRemembered = false

  constructor(settings: SettingsCache, call: Call, operation: Operation) {
    this.#settings = settings
    this.#call = call
    this.#operation = operation
  }

  /** Whether an attempt without an idempotency key may have been applied, in a bucket whose mode is still unknown. */
  get needsSettings(): boolean {
    return this.#call.isInDoubt && this.#lacksKey && this.#settings.known(this.#operation.bucket) === undefined
  }

  get #lacksKey(): boolean {
    return this.#operation.idempotencyKey === undefined && this.#operation.isRepeatable !== true
  }

  /** Asks the node that is to get the next attempt. Returns a failure if it does not say. */
  loadSettings(endpoint: Endpoint, timeoutMs: number): Promise<Failure | null> {
    return this.#settings.load(this.#operation.bucket, endpoint, timeoutMs)
  }

  /** Gives the operation its idempotency key and its age. Throws if another attempt would not be safe. */
  prepare(): void {
    const operation = this.#operation
    const isAtomic = this.#settings.known(operation.bucket)?.isAtomic === true
    if (!this.#call.isInDoubt) {
      if (isAtomic && this.#lacksKey) operation.idempotencyKey = randomUUID()
      this.#isRemembered = isAtomic && operation.idempotencyKey !== undefined
      this.#firstAt = clock.now()
    } else if (isAtomic && this.#lacksKey) throw this.#call.refused(NOT_REPEATABLE)
    else if (operation.idempotencyKey !== undefined) operation.retryAgeMs = Math.ceil(clock.now() - this.#firstAt)
  }

  /** Returns whether the failure ends the write. */
  isFinal({ code }: Failure): boolean {
    // The key remembers a failed condition under the idempotency key, so no earlier attempt can apply any more.
    if (code === 'precondition-failed' && this.#isRemembered) this.#call.isInDoubt = false
    return code === 'retry-too-old'
  }
}

const NOT_REPEATABLE: Failure = {
  ok: false,
  code: 'unavailable',
  message: 'it was sent before the bucket was known to be atomic, so it has no idempotency key and cannot be retried',
  outcome: 'unknown',
  fault: 'request',
}

/** Throws unless the bucket is atomic. Cached settings are trusted only if they say that it is. */
export async function requireAtomic(session: Session, call: Call, bucket: string, verb: string): Promise<void> {
  const preparing = session.settings.prepare(bucket, call)
  if (preparing !== null) await preparing
  for (let asked = 1; session.settings.known(bucket)?.isAtomic !== true; asked++) {
    const json = await session.json(call, () => ({ method: 'GET', path: bucketPath(bucket) }))
    if (json['conflict'] === 'atomic') return session.settings.learn(bucket, json)
    if (asked === 2) throw notAtomic(verb, bucket, `has conflict=${String(json['conflict'])}`, 'not-applied')
    await call.pause(Math.min(SETTINGS_SPREAD_MS, call.timeoutMs / 4))
  }
}

/** Writes the key if it has no value. Returns null if it has one. */
export async function create(session: Session, call: Call, put: Operation, verb: string): Promise<Success | null> {
  await requireAtomic(session, call, put.bucket, verb)
  try {
    const result = await session.execute(call, {
      ...put,
      ifNoneMatch: '*',
      expectConflict: put.expectConflict ?? 'atomic',
    })
    if (isLinearizable(result)) return result
    throw notAtomic(verb, put.bucket, 'was deleted and is no longer atomic', 'unknown')
  } catch (error) {
    if (isConflict(error, 'precondition-failed')) return null
    if (isConflict(error, 'wrong-bucket-mode') && put.expectConflict === undefined)
      throw notAtomic(verb, put.bucket, 'was deleted and is no longer atomic', error.outcome ?? 'unknown')
    throw error
  }
}

function notAtomic(verb: string, bucket: string, state: string, outcome: Outcome): QuorateError {
  const advice = 'use a bucket that was created with conflict=atomic'
  const message = `${verb} needs an atomic bucket, but ${shown(bucket)} ${state}; ${advice}`
  return new ConflictError('bucket-not-atomic', message, { outcome })
}
