// Makes it safe to repeat a write whose outcome is unknown. Every write gets an idempotency key, and the user's next
// attempt at the same write gets the same key.

import { ApiError, isConflict } from './http.ts'

export interface Write {
  readonly method: 'PUT' | 'POST' | 'DELETE'
  /** A route below the key, such as `/increment`. */
  readonly action?: string
  readonly headers: Readonly<Record<string, string>>
  /** Headers that may differ between the attempts of one write. */
  readonly varying?: Readonly<Record<string, string>>
  readonly body?: Blob
}

interface FirstAttempt {
  readonly write: Write
  readonly idempotencyKey: string
  readonly sentAtMs: number
}

export class Retries {
  /** The latest write whose outcome is unknown. */
  #inDoubt: FirstAttempt | null = null

  get isInDoubt(): boolean {
    return this.#inDoubt !== null
  }

  /** Calls `send` once, with the headers that identify the write. */
  async attempt(write: Write, send: (headers: Record<string, string>) => Promise<void>): Promise<void> {
    const earlier = this.#inDoubt
    const isRetry = earlier !== null && (await isSame(earlier.write, write))
    const first = isRetry ? earlier : { write, idempotencyKey: randomKey(), sentAtMs: Date.now() }
    const age = isRetry ? { 'quorate-retry-age': String(Math.max(1, Date.now() - first.sentAtMs)) } : {}
    try {
      await send({ 'idempotency-key': first.idempotencyKey, ...age })
      this.#inDoubt = null
    } catch (error) {
      if (!(error instanceof ApiError)) throw error
      // The user has now been told that the key may have forgotten the write, so the next attempt is a new one.
      // An atomic key would answer a further attempt with the same 412.
      if (error.code === 'retry-too-old' || (isRetry && isConflict(error))) {
        this.#inDoubt = null
        throw error
      }
      if (!error.mayHaveApplied && !isRetry) throw error
      this.#inDoubt = first
      const doubt = error.mayHaveApplied ? '' : ' Your earlier attempt may have been carried out.'
      const detail = `${error.message}.${doubt} If you repeat it here, it counts only once`
      throw new ApiError(error.status, error.code, detail, 'unknown')
    }
  }
}

/** `crypto.randomUUID` is missing on a page that is served without TLS. */
function randomKey(): string {
  return crypto.getRandomValues(new Uint32Array(4)).join('-')
}

async function isSame(first: Write, second: Write): Promise<boolean> {
  if (headOf(first) !== headOf(second) || first.body?.size !== second.body?.size) return false
  const [these, those] = [await bytesOf(first), await bytesOf(second)]
  return these.every((byte, at) => byte === those[at])
}

function headOf({ method, action, headers }: Write): string {
  return JSON.stringify([method, action, headers])
}

async function bytesOf({ body = new Blob() }: Write): Promise<Uint8Array> {
  return new Uint8Array(await body.arrayBuffer())
}
