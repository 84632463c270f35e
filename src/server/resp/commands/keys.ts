// The commands on the existence and expiry of keys.

import { COLLECTION_TYPES } from '../../../extensions/key-commands/model/collections.ts'
import { type Condition, GET, STAT, type Step } from '../../../extensions/key-commands/model/steps.ts'
import type { Result } from '../key-operation.ts'
import { ReplyError } from '../reply.ts'
import { expiryOf, integerOf, keyOf, quoted, type TimeUnit, wordOf } from './arguments.ts'
import type { KeyCommand } from './command.ts'
import { DELETE, STRLEN, onKey, PERSIST, reading, writing } from './plans.ts'

/** Runs `step` on every key, and counts those that existed. */
function countingKeys(step: Step): KeyCommand['plan'] {
  return ([, ...keys]) => ({
    operations: keys.map((key) => ({ key: keyOf(key), steps: [step] })),
    reply: (results) => results.filter(({ existed }) => existed).length,
  })
}

function changedKeys({ status, existed }: Result): number {
  return Number(status === 'done' && existed)
}

function conditionOf(options: readonly Buffer[]): Condition {
  const unknown = options.find((option) => !['nx', 'xx', 'gt', 'lt'].includes(wordOf(option)))
  if (unknown !== undefined) throw new ReplyError(`ERR Unsupported option ${quoted(unknown)}`)
  const given = new Set(options.map((option) => wordOf(option)))
  if (given.has('nx') && given.size > 1)
    throw new ReplyError('ERR NX and XX, GT or LT options at the same time are not compatible')
  if (given.has('gt') && given.has('lt'))
    throw new ReplyError('ERR GT and LT options at the same time are not compatible')
  if (given.has('nx')) return 'no-ttl'
  if (given.has('gt')) return 'extends'
  if (given.has('lt')) return given.has('xx') ? 'shortens-existing-ttl' : 'shortens'
  return given.has('xx') ? 'has-ttl' : 'always'
}

function expireCommand(unit: TimeUnit): KeyCommand {
  return writing(-3, (words, shared) => {
    const condition = conditionOf(words.slice(3))
    const { fields, isPast } = expiryOf(integerOf(words[2]), unit, words, shared)
    const feature = words[3] && `${wordOf(words[0]).toUpperCase()} with ${wordOf(words[3]).toUpperCase()}`
    return onKey(words, [{ ...GET, op: isPast ? 'delete' : 'touch', condition, ...fields }], changedKeys, feature)
  })
}

/** The Redis type of a key, from the result of a `STRLEN` step. */
export function typeOf({ status, existed, sum }: Result): string {
  if (status === 'wrong-type') return COLLECTION_TYPES[Number(sum ?? 0)]?.name ?? 'unknown'
  return existed ? 'string' : 'none'
}

function timeToLive(unitMs: number, isAbsolute: boolean = false): KeyCommand {
  return reading(2, (words, { node }) =>
    onKey(words, [STAT], ({ existed, expiresAtMs }) => {
      if (!existed) return -2
      return expiresAtMs === null ? -1 : Math.round(Math.max(0, expiresAtMs - (isAbsolute ? 0 : node.nowMs())) / unitMs)
    }),
  )
}

const del: KeyCommand = { ...writing(-2, countingKeys(DELETE)), keyStep: 1 }
const exists: KeyCommand = { ...reading(-2, countingKeys(STAT)), keyStep: 1 }

export const KEY_COMMANDS: Readonly<Record<string, KeyCommand>> = {
  del,
  unlink: del,
  exists,
  touch: exists,
  type: reading(2, (words) => ({
    operations: [{ key: keyOf(words[1]), steps: [STRLEN] }],
    reply: ([result]) => ({ status: typeOf(result as Result) }),
  })),
  expire: expireCommand('ex'),
  pexpire: expireCommand('px'),
  expireat: expireCommand('exat'),
  pexpireat: expireCommand('pxat'),
  persist: writing(2, (words) => onKey(words, [PERSIST], changedKeys)),
  ttl: timeToLive(1000),
  pttl: timeToLive(1),
  expiretime: timeToLive(1000, true),
  pexpiretime: timeToLive(1, true),
}
