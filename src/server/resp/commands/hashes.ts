// The commands on hashes.

import { HASH } from '../../../extensions/key-commands/model/collections.ts'
import type { Collection } from '../../../extensions/key-commands/model/decoded-collection.ts'
import { isInt64, parseInt64 } from '../../../extensions/key-commands/model/steps.ts'
import type { Draft } from '../draft.ts'
import { REPLY_TOO_LARGE } from '../failures.ts'
import { REPLY_BYTES_MAX } from '../limits.ts'
import type { Words } from '../parser.ts'
import { OK, OrdinaryError, type Reply, ReplyError } from '../reply.ts'
import { integerOf, OVERFLOW, wordOf, wrongArity } from './arguments.ts'
import { bulkOf, bytesOf, Editor, readingMembers, removing, scanning, textsOf } from './collections.ts'
import type { KeyCommand } from './command.ts'
import { addFloats, floatOf, NOT_A_FLOAT } from './floats.ts'
import { changing } from './plans.ts'
import { sampling } from './samples.ts'

const SHARED_BYTES_MIN = 256

/** A command may name one large field many times, so its value is converted to bytes only once. */
function hmget(hash: Collection<string>, fields: readonly string[]): Reply {
  const bytes = fields.reduce((sum, field) => sum + (hash.get(field)?.length ?? 0), 0)
  if (bytes > REPLY_BYTES_MAX) return REPLY_TOO_LARGE
  let large: Map<string, Buffer> | undefined
  return fields.map((field) => {
    const value = hash.get(field)
    if (value === undefined || value.length < SHARED_BYTES_MIN) return bulkOf(value)
    large ??= new Map()
    if (!large.has(field)) large.set(field, bytesOf(value))
    return large.get(field) as Buffer
  })
}

/** Returns the number of new fields. */
function hset(words: Words, draft: Draft): number {
  if (words.length % 2 === 1) throw wrongArity(wordOf(words[0]))
  const texts = textsOf(words)
  return Editor.run(HASH, draft, (hash) => {
    let added = 0
    for (let at = 0; at < texts.length; at += 2) if (hash.set(texts[at] as string, texts[at + 1] as string)) added++
    return added
  })
}

function hsetnx(words: Words, draft: Draft): Reply {
  const [field = '', value = ''] = textsOf(words)
  return Editor.run(HASH, draft, (hash) => Number(hash.get(field) === undefined && hash.set(field, value)))
}

/** Replaces the value of the command's field, which is 0 if it is missing. */
function update<Sum extends bigint | string>(words: Words, draft: Draft, next: (value: string) => Sum): Sum {
  const [field = ''] = textsOf(words)
  return Editor.run(HASH, draft, (hash) => {
    const sum = next(hash.get(field) ?? '0')
    hash.set(field, String(sum))
    return sum
  })
}

function hincrby(words: Words, draft: Draft): Reply {
  const amount = integerOf(words[3])
  return update(words, draft, (text) => {
    const value = parseInt64(text)
    if (value === null) throw new OrdinaryError('ERR hash value is not an integer')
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
    if (value === null) throw new OrdinaryError('ERR hash value is not a float')
    return addFloats(value, amount)
  })
}

export const HASH_COMMANDS: Readonly<Record<string, KeyCommand>> = {
  hget: readingMembers(HASH, 3, 'texts', (hash, [field = '']) => bulkOf(hash.get(field))),
  hmget: readingMembers(HASH, -3, 'texts', hmget),
  hgetall: readingMembers(HASH, 2, 'all', (hash) => ({
    map: hash.members().map(({ name, value }) => [bulkOf(name), bulkOf(value)]),
  })),
  hexists: readingMembers(HASH, 3, 'numbers', (hash, [field = '']) => Number(hash.has(field))),
  hlen: readingMembers(HASH, 2, 'numbers', (hash) => hash.size),
  hkeys: readingMembers(HASH, 2, 'all', (hash) => hash.members().map(({ name }) => bulkOf(name))),
  hvals: readingMembers(HASH, 2, 'all', (hash) => hash.members().map(({ value }) => bulkOf(value))),
  hstrlen: readingMembers(HASH, 3, 'numbers', (hash, [field = '']) => hash.get(field)?.length ?? 0),
  hrandfield: sampling(HASH),
  hscan: scanning(HASH, (value) => value),
  hset: changing(-4, hset),
  hmset: changing(-4, (words, draft) => (hset(words, draft), OK)),
  hsetnx: changing(4, hsetnx),
  hdel: changing(-3, removing(HASH)),
  hincrby: changing(4, hincrby),
  hincrbyfloat: changing(4, hincrbyfloat),
}
