// Converts between what nodes store and answer, and the numbers and answers of the linearizability checker.

import { decodeCollection, encodeHash, HASH } from '../../extensions/key-commands/model/collections.ts'
import type { Step, StepResult } from '../../extensions/key-commands/model/steps.ts'
import type { Content } from '../../core/causality/version.ts'

export type Refusal = 'wrong-type' | 'not-an-integer' | 'overflow'

/** What an operation has told its client, as the checker compares it. */
export interface Answer {
  readonly isMet: boolean
  readonly refusal?: Refusal
  /** Whether the key had a value before, if the answer says so. */
  readonly existed?: boolean
  /**
   * The value that a read found or an increment produced. This and the next three fields describe the key after the
   * operation.
   */
  readonly value?: number
  readonly length?: number
  readonly hasTtl?: boolean
  readonly revision?: number
  /** For `execute`, the answer to each step. Of the other fields, only `revision` is then used. */
  readonly results?: readonly Answer[]
}

/** A negative number becomes a hash. */
export function contentOf(value: number): Content {
  if (value < 0) return encodeHash(new Map([['value', String(value)]]))
  return { contentType: 'text/plain', meta: [], bytes: Buffer.from(String(value)) }
}

export function valueOf(content: Content): number {
  return Number(decodeCollection(HASH, content)?.get('value') ?? Buffer.from(content.bytes).toString())
}

export function answerOfStep({ op, needsString }: Step, result: StepResult): Answer {
  const { status, existed, content, sum, expiresAtMs } = result
  if (op === 'program' && content) return JSON.parse(Buffer.from(content.bytes).toString()) as Answer
  return {
    isMet: status !== 'unmet',
    existed,
    hasTtl: expiresAtMs !== null,
    ...(status !== 'done' && status !== 'unmet' && status !== 'absent' && status !== 'decided' && { refusal: status }),
    ...(content && { value: valueOf(content) }),
    // The checker does not know the length of a hash.
    ...(status === 'done' &&
      sum !== null &&
      (op === 'increment' ? { value: Number(sum) } : needsString && { length: Number(sum) })),
  }
}
