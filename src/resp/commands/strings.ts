// The commands on string values.

import { GET, isInt64, type Step } from '../../core/atomic/steps.ts'
import type { Content } from '../../core/causality/version.ts'
import type { Result } from '../key-operation.ts'
import type { Words } from '../parser.ts'
import { asReply, OK, type Reply, ReplyError } from '../reply.ts'
import {
  contentOf,
  type Expiry,
  expiryOf,
  integerOf,
  invalidExpiry,
  isTimeUnit,
  keyOf,
  NO_EXPIRY,
  NOT_AN_INTEGER,
  SYNTAX,
  type TimeUnit,
  wordOf,
  wrongArity,
} from './arguments.ts'
import type { KeyCommand, Plan, Shared } from './command.ts'
import { DELETE, MEASURE, onKey, PERSIST, reading, writing } from './plans.ts'

const OVERFLOW = new ReplyError('ERR increment or decrement would overflow')

function valueOf({ content }: Result): Reply {
  return content?.bytes ?? null
}

function putOf(content: Content, { fields, isPast }: Expiry = NO_EXPIRY): Step {
  return isPast ? DELETE : { ...GET, op: 'put', content, ttlMs: fields.ttlMs, expiresAtMs: fields.expiresAtMs }
}

function positiveExpiryOf(word: Buffer | undefined, unit: TimeUnit, words: Words, shared: Shared): Expiry {
  const amount = integerOf(word)
  if (amount <= 0n) throw invalidExpiry(words)
  return expiryOf(amount, unit, words, shared)
}

interface Options {
  /** The options that are not about the expiry. */
  readonly flags: ReadonlySet<string>
  /** The one option that is: a time unit, `keepttl` or `persist`. It may be repeated. */
  readonly lifetime: string
  readonly time: Buffer | undefined
}

function optionsOf(words: Words, start: number, allowedFlags: readonly string[], timeless: string): Options {
  const flags = new Set<string>()
  let lifetime = ''
  let time: Buffer | undefined
  for (let at = start; at < words.length; at++) {
    const option = wordOf(words[at])
    if (allowedFlags.includes(option)) {
      flags.add(option)
      continue
    }
    if (lifetime !== '' && lifetime !== option) throw SYNTAX
    if (isTimeUnit(option) && at + 1 < words.length) time = words[++at]
    else if (option !== timeless) throw SYNTAX
    lifetime = option
  }
  return { flags, lifetime, time }
}

function set(words: Words, shared: Shared): Plan {
  if (words.length === 3) return onKey(words, [putOf(contentOf(words[2], shared))], () => OK)
  const { flags, lifetime, time } = optionsOf(words, 3, ['nx', 'xx', 'get'], 'keepttl')
  if (flags.has('nx') && flags.has('xx')) throw SYNTAX
  const expiry = isTimeUnit(lifetime) ? positiveExpiryOf(time, lifetime, words, shared) : NO_EXPIRY
  const keepsTtl = lifetime === 'keepttl'
  const step: Step = {
    ...putOf(contentOf(words[2], shared), expiry),
    ...(keepsTtl && { op: 'replace' }),
    condition: flags.has('nx') ? 'absent' : flags.has('xx') ? 'exists' : 'always',
  }
  const [option] = keepsTtl ? [lifetime] : flags
  const feature = option && `SET with ${option.toUpperCase()}`
  if (flags.has('get')) return onKey(words, [GET, step], valueOf, feature)
  return onKey(words, [step], ({ status }) => (status === 'done' ? OK : null), feature)
}

function setExpiring(unit: TimeUnit): KeyCommand {
  return writing(4, (words, shared) => {
    const expiry = positiveExpiryOf(words[2], unit, words, shared)
    return onKey(words, [putOf(contentOf(words[3], shared), expiry)], () => OK)
  })
}

function getex(words: Words, shared: Shared): Plan {
  const { lifetime, time } = optionsOf(words, 2, [], 'persist')
  if (!isTimeUnit(lifetime)) return onKey(words, lifetime === '' ? [GET] : [GET, PERSIST], valueOf)
  try {
    const { fields, isPast } = positiveExpiryOf(time, lifetime, words, shared)
    return onKey(words, [GET, isPast ? DELETE : { ...GET, op: 'touch', ...fields }], valueOf)
  } catch (error) {
    // Redis looks at the time only if the key exists.
    const reply = asReply(error)
    return onKey(words, [MEASURE], ({ existed }) => (existed ? reply : null))
  }
}

function counting(arity: number, amountOf: (words: Words) => bigint): KeyCommand {
  return writing(arity, (words) => {
    const by = amountOf(words)
    if (!isInt64(by)) throw new ReplyError('ERR decrement would overflow')
    const reply = ({ status, sum }: Result): Reply => sum ?? (status === 'overflow' ? OVERFLOW : NOT_AN_INTEGER)
    return onKey(words, [{ ...GET, op: 'increment', by }], reply, wordOf(words[0]).toUpperCase())
  })
}

function append(words: Words, shared: Shared): Plan {
  const reply = ({ sum }: Result): Reply =>
    sum ?? new ReplyError(`ERR string exceeds maximum allowed size (${shared.limits.valueBytesMax} bytes)`)
  return onKey(words, [{ ...GET, op: 'append', content: contentOf(words[2], shared) }], reply, 'APPEND')
}

function mget([, ...keys]: Words): Plan {
  return {
    operations: keys.map((key) => ({ key: keyOf(key), steps: [GET] })),
    reply: (results) => results.map(valueOf),
  }
}

function mset(words: Words, shared: Shared): Plan {
  if (words.length % 2 === 0) throw wrongArity('mset')
  const operations = Array.from({ length: words.length >> 1 }, (_, index) => ({
    key: keyOf(words[2 * index + 1]),
    steps: [putOf(contentOf(words[2 * index + 2], shared))],
  }))
  return { operations, reply: () => OK }
}

export const STRING_COMMANDS: Readonly<Record<string, KeyCommand>> = {
  get: reading(2, (words) => onKey(words, [GET], valueOf)),
  set: writing(-3, set),
  setex: setExpiring('ex'),
  psetex: setExpiring('px'),
  setnx: writing(3, (words, shared) => {
    const step: Step = { ...putOf(contentOf(words[2], shared)), condition: 'absent' }
    return onKey(words, [step], ({ status }) => Number(status === 'done'), 'SETNX')
  }),
  getset: writing(3, (words, shared) => onKey(words, [GET, putOf(contentOf(words[2], shared))], valueOf, 'GETSET')),
  getex: writing(-2, getex),
  getdel: writing(2, (words) => onKey(words, [GET, DELETE], valueOf, 'GETDEL')),
  mget: { ...reading(-2, mget), keyStep: 1 },
  mset: { ...writing(-3, mset), keyStep: 2 },
  incr: counting(2, () => 1n),
  decr: counting(2, () => -1n),
  incrby: counting(3, (words) => integerOf(words[2])),
  decrby: counting(3, (words) => -integerOf(words[2])),
  append: writing(3, append),
  strlen: reading(2, (words) => onKey(words, [MEASURE], ({ sum }) => sum ?? 0)),
}
