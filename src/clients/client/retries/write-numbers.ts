// Numbers this client's writes, so that a key need not remember the results that the client already has. The idempotency
// key of a write names the client, the write's number, and a floor: the client will never ask again about an earlier write
// of the same key with a lower number. The floor is kept per key, so a slow call holds back no other key.
//
//   ~quorate.<client: 16 hex digits>.<number>.<floor>.<CRC-32 of all that comes before>     numbers in base 36
//
// The nodes' parser is in `dynamo/coordinator/at-most-once/idempotency.ts`, and a test checks that the two agree.

import { randomBytes } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { tokenOf } from '../arguments.ts'
import { keyId } from '../operations.ts'

const PREFIX = '~quorate.'

export interface NumberedWrite {
  readonly idempotencyKey: string
  /** Ends the write. Call once no further attempt will be sent, whatever the outcome. */
  readonly end: () => void
}

export class WriteNumbers {
  readonly #client = randomBytes(8).toString('hex')
  /** By key, the numbers of the writes that have not ended, in ascending order. */
  readonly #open = new Map<string, Set<number>>()
  #last = 0

  /** Assigns the next write number. A transaction passes all its keys, because any of them may store its result. */
  begin(bucket: string, keys: readonly string[]): NumberedWrite {
    const number = ++this.#last
    const ids = keys.map((key) => keyId(bucket, key))
    let floor = number
    for (const id of ids) {
      const open = this.#open.get(id) ?? new Set()
      this.#open.set(id, open.add(number))
      floor = Math.min(floor, open.values().next().value ?? number)
    }
    const text = `${PREFIX}${this.#client}.${number.toString(36)}.${floor.toString(36)}.`
    return { idempotencyKey: withChecksum(text), end: () => this.#end(ids, number) }
  }

  #end(ids: readonly string[], number: number): void {
    for (const id of ids) {
      const open = this.#open.get(id)
      open?.delete(number)
      if (open?.size === 0) this.#open.delete(id)
    }
  }
}

/**
 * Validates a user's idempotency key. One that has the form of a numbered key, such as a copy of one, is escaped so
 * that nodes do not treat it as numbered.
 */
export function usersKeyOf(given: unknown): string | undefined {
  if (given === undefined) return undefined
  const key = tokenOf('idempotencyKey', given)
  const checksumAt = key.lastIndexOf('.') + 1
  const isNumbered = key.startsWith(PREFIX) && key === withChecksum(key.slice(0, checksumAt))
  return isNumbered ? `~${key}` : key
}

function withChecksum(text: string): string {
  return text + crc32(text).toString(36)
}
