// The commands on string values.

import { GET, isInt64, type Step } from '../../../extensions/key-commands/model/steps.ts'
import type { Content } from '../../../core/causality/version.ts'
import type { Context, Draft } from '../draft.ts'
import type { Result } from '../key-operation.ts'
import type { Words } from '../parser.ts'
import { asReply, OK, type Reply, ReplyError, ValueTooLarge } from '../reply.ts'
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
  OVERFLOW,
  SYNTAX,
  type TimeUnit,
  wordOf,
  WRONG_TYPE,
  wrongArity,
} from './arguments.ts'
import type { KeyCommand, CommandPlan } from './command.ts'
import { addFloats, floatOf, NOT_A_FLOAT } from './floats.ts'
import { changing, DELETE, GET_STRING, STRLEN, onKey, PERSIST, reading, writing } from './plans.ts'

function valueOf({ content }: Result): Reply {
  return content?.bytes ?? null
}

/** Runs `step` unless the key is a collection, and answers the value that it had. */
function afterGet(words: Words, step: Step, atomicFeature?: string): CommandPlan {
  return onKey(words, [GET_STRING, { ...step, needsString: true }], valueOf, atomicFeature)
}

function putOf(content: Content, { fields, isPast }: Expiry = NO_EXPIRY): Step {
  const { ttlMs, expiresAtMs } = fields
  return isPast ? { ...DELETE, expiresAtMs } : { ...GET, op: 'put', content, ttlMs, expiresAtMs }
}

function positiveExpiryOf(word: Buffer | undefined, unit: TimeUnit, words: Words, context: Context): Expiry {
  const amount = integerOf(word)
  if (amount <= 0n) throw invalidExpiry(words)
  return expiryOf(amount, unit, words, context)
}

interface Options {
  /** The options that are not about the expiry. */
  readonly flags: ReadonlySet<string>
  /** The expiry option: a time unit, `keepttl` or `persist`. Only one is allowed, but it may be repeated. */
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

function set(words: Words, context: Context): CommandPlan {
  if (words.length === 3) return onKey(words, [putOf(contentOf(words[2], context))], () => OK)
  const { flags, lifetime, time } = optionsOf(words, 3, ['nx', 'xx', 'get'], 'keepttl')
  if (flags.has('nx') && flags.has('xx')) throw SYNTAX
  const expiry = isTimeUnit(lifetime) ? positiveExpiryOf(time, lifetime, words, context) : NO_EXPIRY
  const keepsTtl = lifetime === 'keepttl'
  const step: Step = {
    ...putOf(contentOf(words[2], context), expiry),
    ...(keepsTtl && { op: 'replace' }),
    condition: flags.has('nx') ? 'absent' : flags.has('xx') ? 'exists' : 'always',
  }
  const [option] = keepsTtl ? [lifetime] : flags
  const feature = option && `SET with ${option.toUpperCase()}`
  if (flags.has('get')) return afterGet(words, step, feature)
  return onKey(words, [step], ({ status }) => (status === 'done' ? OK : null), feature)
}

function setWithTtl(unit: TimeUnit): KeyCommand {
  return writing(4, (words, context) => {
    const expiry = positiveExpiryOf(words[2], unit, words, context)
    return onKey(words, [putOf(contentOf(words[3], context), expiry)], () => OK)
  })
}

function getex(words: Words, context: Context): CommandPlan {
  const { lifetime, time } = optionsOf(words, 2, [], 'persist')
  if (!isTimeUnit(lifetime)) return lifetime === '' ? onKey(words, [GET_STRING], valueOf) : afterGet(words, PERSIST)
  try {
    const { fields, isPast } = positiveExpiryOf(time, lifetime, words, context)
    return afterGet(words, isPast ? DELETE : { ...GET, op: 'touch', ...fields })
  } catch (error) {
    // Redis reports an invalid time only if the key exists.
    const reply = asReply(error)
    return onKey(words, [STRLEN], ({ existed }) => (existed ? reply : null))
  }
}

function counting(arity: number, amountOf: (words: Words) => bigint): KeyCommand {
  return writing(arity, (words) => {
    const by = amountOf(words)
    if (!isInt64(by)) throw new ReplyError('ERR decrement would overflow')
    const reply = ({ status, sum }: Result): Reply => sum ?? (status === 'overflow' ? OVERFLOW : NOT_AN_INTEGER)
    return onKey(words, [{ ...GET_STRING, op: 'increment', by }], reply, wordOf(words[0]).toUpperCase())
  })
}

function tooLong({ limits }: Context): ReplyError {
  return new ValueTooLarge(`ERR string exceeds maximum allowed size (${limits.valueBytesMax} bytes)`)
}

function append(words: Words, context: Context): CommandPlan {
  const reply = ({ sum }: Result): Reply => sum ?? tooLong(context)
  return onKey(words, [{ ...GET_STRING, op: 'append', content: contentOf(words[2], context) }], reply, 'APPEND')
}

function getrange(words: Words): CommandPlan {
  const start = Number(integerOf(words[2]))
  const end = Number(integerOf(words[3]))
  return onKey(words, [GET_STRING], ({ content }) => {
    if (content === null || (start < 0 && end < 0 && start > end)) return ''
    const offsetOf = (index: number): number => (index < 0 ? Math.max(0, content.bytes.length + index) : index)
    return content.bytes.subarray(offsetOf(start), offsetOf(end) + 1)
  })
}

/** Null if the key is absent. */
function stringIn(draft: Draft): Content | null {
  const { status, content } = draft.apply(GET_STRING)
  if (status === 'wrong-type') throw WRONG_TYPE
  return content
}

function setrange(words: Words, draft: Draft): Reply {
  const offset = Number(integerOf(words[2]))
  const patch = words[3] as Buffer
  if (offset < 0) throw new ReplyError('ERR offset is out of range')
  const before = stringIn(draft) ?? contentOf(undefined, draft.context)
  if (patch.length === 0) return before.bytes.length
  if (offset + patch.length > draft.context.limits.valueBytesMax) throw tooLong(draft.context)
  const bytes = Buffer.concat([before.bytes], Math.max(before.bytes.length, offset + patch.length))
  bytes.set(patch, offset)
  draft.replace({ ...before, bytes })
  return bytes.length
}

function incrbyfloat(words: Words, draft: Draft): Reply {
  const before = stringIn(draft) ?? contentOf(Buffer.from('0'), draft.context)
  const value = floatOf(before.bytes)
  const amount = floatOf(words[2] as Buffer)
  if (value === null || amount === null) throw NOT_A_FLOAT
  const bytes = Buffer.from(addFloats(value, amount))
  draft.replace({ ...before, bytes })
  return bytes
}

function mget([, ...keys]: Words): CommandPlan {
  return {
    operations: keys.map((key) => ({ key: keyOf(key), steps: [GET_STRING] })),
    reply: (results) => results.map(valueOf),
  }
}

function mset(words: Words, context: Context): CommandPlan {
  if (words.length % 2 === 0) throw wrongArity('mset')
  if (words.length === 3) return set(words, context)
  // A key that is repeated gets only its last value, so that no reader sees the others.
  const contents = new Map<string, Content>()
  for (let at = 1; at < words.length; at += 2) contents.set(keyOf(words[at]), contentOf(words[at + 1], context))
  return { operations: Array.from(contents, ([key, content]) => ({ key, steps: [putOf(content)] })), reply: () => OK }
}

export const STRING_COMMANDS: Readonly<Record<string, KeyCommand>> = {
  get: reading(2, (words) => onKey(words, [GET_STRING], valueOf)),
  set: writing(-3, set),
  setex: setWithTtl('ex'),
  psetex: setWithTtl('px'),
  setnx: writing(3, (words, context) => {
    const step: Step = { ...putOf(contentOf(words[2], context)), condition: 'absent' }
    return onKey(words, [step], ({ status }) => Number(status === 'done'), 'SETNX')
  }),
  getset: writing(3, (words, context) => afterGet(words, putOf(contentOf(words[2], context)), 'GETSET')),
  getex: writing(-2, getex),
  getdel: writing(2, (words) => afterGet(words, DELETE, 'GETDEL')),
  mget: { ...reading(-2, mget), keyStep: 1 },
  mset: { ...writing(-3, mset), keyStep: 2, onlyOverwrites: true },
  incr: counting(2, () => 1n),
  decr: counting(2, () => -1n),
  incrby: counting(3, (words) => integerOf(words[2])),
  decrby: counting(3, (words) => -integerOf(words[2])),
  append: writing(3, append),
  strlen: reading(2, (words) => onKey(words, [STRLEN], ({ sum }) => sum ?? 0)),
  getrange: reading(4, getrange),
  setrange: changing(4, setrange),
  incrbyfloat: changing(3, incrbyfloat),
}
