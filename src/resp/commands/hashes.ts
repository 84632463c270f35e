// The commands on hashes. A hash is one value (`core/atomic/collections.ts`), so each command reads or rewrites all of it.

import { decodeCollection, encodeHash, HASH } from '../../core/atomic/collections.ts'
import { GET, isInt64, parseInt64 } from '../../core/atomic/steps.ts'
import type { Draft } from '../draft.ts'
import { REPLY_TOO_LARGE } from '../failures.ts'
import type { Result } from '../key-operation.ts'
import { REPLY_BYTES_MAX } from '../limits.ts'
import type { Words } from '../parser.ts'
import { OK, type Reply, ReplyError } from '../reply.ts'
import { cursorOf, integerOf, OVERFLOW, SYNTAX, wordOf, WRONG_TYPE, wrongArity } from './arguments.ts'
import type { KeyCommand } from './command.ts'
import { addFloats, floatOf, NOT_A_FLOAT } from './floats.ts'
import { changing, DELETE, onKey, reading } from './plans.ts'
import { scanOptionsOf } from './scans.ts'

type Hash = Map<string, string>

function textsOf(words: Words): string[] {
  return words.slice(2).map((word) => word.toString('latin1'))
}

function bytesOf(text: string): Buffer {
  return Buffer.from(text, 'latin1')
}

function hashIn({ content }: Result): Hash {
  const hash = content ? decodeCollection(HASH, content)?.values : []
  if (hash === undefined) throw WRONG_TYPE
  return new Map(hash)
}

function readingHash(arity: number, reply: (hash: Hash, texts: readonly string[]) => Reply): KeyCommand {
  return reading(arity, (words) => onKey(words, [GET], (result) => reply(hashIn(result), textsOf(words))))
}

function valueIn(hash: Hash, field: string = ''): Reply {
  const value = hash.get(field)
  return value === undefined ? null : bytesOf(value)
}

/** A command may name one large field many times. */
function valuesIn(hash: Hash, fields: readonly string[]): Reply {
  const bytes = fields.reduce((sum, field) => sum + (hash.get(field)?.length ?? 0), 0)
  return bytes > REPLY_BYTES_MAX ? REPLY_TOO_LARGE : fields.map((field) => valueIn(hash, field))
}

function store(hash: Hash, draft: Draft): void {
  // The encoding can be six times as long as the fields, so it is not built if they cannot fit.
  let bytes = 0
  for (const [field, value] of hash) bytes += field.length + value.length + '["",""],'.length
  draft.requireRoom(bytes)
  if (hash.size === 0) draft.apply(DELETE)
  else draft.replace(encodeHash(hash))
}

/** Returns the number of new fields. */
function setFields(words: Words, draft: Draft): number {
  if (words.length % 2 === 1) throw wrongArity(wordOf(words[0]))
  const [hash, texts] = [hashIn(draft.apply(GET)), textsOf(words)]
  const before = hash.size
  for (let at = 0; at < texts.length; at += 2) hash.set(texts[at] as string, texts[at + 1] as string)
  store(hash, draft)
  return hash.size - before
}

function hdel(words: Words, draft: Draft): Reply {
  const hash = hashIn(draft.apply(GET))
  const count = textsOf(words).filter((field) => hash.delete(field)).length
  if (count > 0) store(hash, draft)
  return count
}

/** Replaces the value of the command's field, which is 0 if it is missing. */
function update<Sum extends bigint | string>(words: Words, draft: Draft, next: (value: string) => Sum): Sum {
  const [hash, [field = '']] = [hashIn(draft.apply(GET)), textsOf(words)]
  const sum = next(hash.get(field) ?? '0')
  store(hash.set(field, String(sum)), draft)
  return sum
}

function hincrby(words: Words, draft: Draft): Reply {
  const amount = integerOf(words[3])
  return update(words, draft, (text) => {
    const value = parseInt64(text)
    if (value === null) throw new ReplyError('ERR hash value is not an integer')
    if (!isInt64(value + amount)) throw OVERFLOW
    return value + amount
  })
}

function hincrbyfloat(words: Words, draft: Draft): Reply {
  const amount = floatOf(words[3] as Buffer)
  if (amount === null) throw NOT_A_FLOAT
  if (amount === 'infinite') throw new ReplyError('ERR value is NaN or Infinity')
  return update(words, draft, (text) => {
    const value = floatOf(bytesOf(text))
    if (value === null) throw new ReplyError('ERR hash value is not a float')
    return addFloats(value, amount)
  })
}

/** Returns all fields at once, as Redis does for a small hash. */
const hscan = reading(-3, (words) => {
  cursorOf(words[2])
  return onKey(words, [GET], (result) => {
    const pairs = [...hashIn(result)].map((pair) => pair.map(bytesOf))
    if (pairs.length === 0) return ['0', []]
    const { glob, type } = scanOptionsOf(words.slice(3))
    if (type !== null) throw SYNTAX
    return ['0', pairs.filter(([field]) => glob.matches(field as Buffer)).flat()]
  })
})

export const HASH_COMMANDS: Readonly<Record<string, KeyCommand>> = {
  hget: readingHash(3, (hash, [field]) => valueIn(hash, field)),
  hmget: readingHash(-3, valuesIn),
  hgetall: readingHash(2, (hash) => ({ map: [...hash].map(([field, value]) => [bytesOf(field), bytesOf(value)]) })),
  hexists: readingHash(3, (hash, [field = '']) => Number(hash.has(field))),
  hlen: readingHash(2, (hash) => hash.size),
  hkeys: readingHash(2, (hash) => [...hash.keys()].map(bytesOf)),
  hvals: readingHash(2, (hash) => [...hash.values()].map(bytesOf)),
  hstrlen: readingHash(3, (hash, [field = '']) => hash.get(field)?.length ?? 0),
  hscan,
  hset: changing(-4, setFields),
  hmset: changing(-4, (words, draft) => (setFields(words, draft), OK)),
  hsetnx: changing(4, (words, draft) =>
    hashIn(draft.apply(GET)).has(textsOf(words)[0] as string) ? 0 : setFields(words, draft),
  ),
  hdel: changing(-3, hdel),
  hincrby: changing(4, hincrby),
  hincrbyfloat: changing(4, hincrbyfloat),
}
