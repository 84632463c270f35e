// The parts of a `command` and of its reply (`messages.ts`).

import { type Lock, LOCK_ACTIONS, type Locking } from './lock.ts'
import { decodeLock, encodeLock } from './register.ts'
import type { CommandToken } from './result-window.ts'
import { CONDITIONS, OPS, parseInt64, STATUSES, type Step, type StepResult } from '../../key-commands/model/steps.ts'
import { inPlace } from '../../../core/bytes.ts'
import type { Content } from '../../../core/causality/version.ts'
import { COMBINED_WRITES_MAX } from '../../../core/combined-writes.ts'
import { WRITE_NUMBER_MAX, type WriteNumber } from '../../../core/at-most-once/write-number.ts'
import {
  arrayOf,
  binary,
  boolean,
  exactly,
  hash,
  integer,
  label,
  reject,
  tupleAt,
} from '../../../support/protocol/fields.ts'
import {
  BINARY,
  BOOLEAN,
  computed,
  constant,
  type Field,
  HASH,
  integerUpTo,
  KEY,
  LABEL,
  listOf,
  nullable,
  oneOf,
  optional,
  optionalKeepingZero,
  optionalPaddedWithFalse,
  textOf,
  tupleFor,
  WHOLE,
} from '../../../support/protocol/layout.ts'

/** A duration or a point in time, small enough that the sum of two is a safe integer. */
export const MILLISECONDS: Field<number> = integerUpTo(2 ** 51)
/** The service has stricter limits. */
export const CLIENT_TEXT: Field<string> = textOf(2 ** 24)

const INT64: Field<bigint> = {
  shape: { kind: 'bigint', bits: 64 },
  parse: (fields, at) => parseInt64(label(fields, at)) ?? reject(at, 'a 64-bit integer'),
  pack: (value) => (BigInt.asIntN(64, value) === value ? String(value) : reject(0, 'a 64-bit integer')),
}

const TEXT_PAIR: Field<readonly [string, string]> = {
  shape: { kind: 'named', name: 'text-pair' },
  parse(list, at) {
    const fields = tupleAt(list, at, 2)
    return [CLIENT_TEXT.parse(fields, 0), CLIENT_TEXT.parse(fields, 1)]
  },
}

const CONTENT = nullable(
  tupleFor<Content>({ contentType: CLIENT_TEXT, meta: listOf(TEXT_PAIR), bytes: { ...BINARY, pack: inPlace } }),
)

export const STEP: Field<Step> = tupleFor<Step>({
  op: oneOf(OPS),
  condition: oneOf(CONDITIONS),
  versions: listOf(WHOLE),
  content: CONTENT,
  ttlMs: nullable(MILLISECONDS),
  expiresAtMs: nullable(MILLISECONDS),
  by: nullable(INT64),
  needsString: optionalPaddedWithFalse({
    shape: constant(true),
    parse: (fields, at) => boolean(fields, at) || reject(at, 'true'),
  }),
  combines: optionalKeepingZero({
    shape: { kind: 'integer', min: 1, max: COMBINED_WRITES_MAX },
    parse: (fields, at) => integer(fields, at, COMBINED_WRITES_MAX) || reject(at, 'a count from 1'),
  }),
})

export const STEP_RESULT: Field<StepResult> = tupleFor<StepResult>({
  status: oneOf(STATUSES),
  existed: BOOLEAN,
  revision: computed(WHOLE),
  version: computed(WHOLE),
  writtenAtMs: computed(WHOLE),
  expiresAtMs: nullable(WHOLE),
  content: CONTENT,
  sum: nullable(INT64),
})

const WRITE_NUMBER: Field<WriteNumber> = {
  shape: { kind: 'named', name: 'write-number' },
  parse(fields, at) {
    const number = integer(fields, at + 1, WRITE_NUMBER_MAX)
    return { client: hash(fields, at), number, floor: integer(fields, at + 2, number) }
  },
}

/** Not a `tuple`, because a write number takes three slots of the token's own array. */
export const TOKEN: Field<CommandToken> = {
  shape: { kind: 'object', layout: { id: HASH, fingerprint: LABEL, write: optional(WRITE_NUMBER) } },
  parse(parent, at) {
    const fields = arrayOf(parent, at)
    const isNumbered = fields.length > 2
    exactly(fields, isNumbered ? 5 : 2)
    const token = { id: hash(fields, 0), fingerprint: label(fields, 1) }
    return isNumbered ? { ...token, write: WRITE_NUMBER.parse(fields, 2) } : token
  },
  pack({ id, fingerprint, write }) {
    if (write === undefined) return [id, fingerprint]
    const fields = [id, fingerprint, write.client, write.number, write.floor]
    WRITE_NUMBER.parse(fields, 2)
    return fields
  },
}

const LOCK: Field<Lock> = {
  shape: { kind: 'named', name: 'lock' },
  parse(fields, at) {
    try {
      return decodeLock(binary(fields, at))
    } catch {
      return reject(at, 'a lock')
    }
  },
  pack: encodeLock,
}

const SENT_LOCKING = tupleFor<Omit<Locking, 'key'>>({
  action: oneOf(LOCK_ACTIONS),
  lock: LOCK,
  needsSpace: BOOLEAN,
  verdict: computed(WHOLE),
})
const SLOTS_FROM_KEY_TO_LOCKING = 7

/** Its `key` is not sent, because it is the command's own. */
export const LOCKING: Field<Locking> = {
  ...SENT_LOCKING,
  parse(command, at) {
    const { action, lock, needsSpace, verdict } = SENT_LOCKING.parse(command, at)
    return { action, key: KEY.parse(command, at - SLOTS_FROM_KEY_TO_LOCKING), lock, needsSpace, verdict }
  },
}
