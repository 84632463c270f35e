// A cache that refuses an unconditional SET for its size evicts the key's old value, as memcached does. Many clients
// ignore the error, and would go on reading the value that they meant to replace.

import { checkBudget } from '../service/checks.ts'
import { MAX_BYTES_MIN } from '../service/limits.ts'
import { wordOf } from './commands/arguments.ts'
import type { KeyCommand, Shared } from './commands/command.ts'
import { DELETE } from './commands/plans.ts'
import { hasArity } from './commands/server.ts'
import { type Job, jobOf } from './execution.ts'
import { errorOfRejected } from './failures.ts'
import type { Target } from './key-operation.ts'
import type { Words } from './parser.ts'
import { asReply, ReplyError } from './reply.ts'

/** The position of the value among each command's words. */
const VALUE_AT: ReadonlyMap<string, number> = new Map(Object.entries({ set: 2, setex: 3, psetex: 3 }))

/** Evicts the key and answers with `refusal`. Null unless `words` are a valid, unconditional SET in a cache. */
export function evictionInstead(words: Words, refusal: ReplyError, target: Target, shared: Shared): Job | null {
  const name = wordOf(words[0])
  const valueAt = VALUE_AT.get(name)
  const command = shared.commands.get(name) as KeyCommand | undefined
  if (!valueAt || !command || !hasArity(words, command.arity) || !mayEvict(target, shared)) return null
  try {
    const [operation] = command.plan(words.with(valueAt, Buffer.alloc(0)) as unknown as Words, shared).operations
    const isUnconditional = operation?.steps.every(({ condition }) => condition === 'always')
    return operation && isUnconditional ? evictionOf(operation.key, refusal, shared) : null
  } catch (error) {
    asReply(error)
    return null
  }
}

export function evictionOf(key: string, refusal: ReplyError, shared: Shared): Job {
  const reply = new ReplyError(`${refusal.message}; the key's old value, if any, was evicted`)
  return jobOf({ operations: [{ key, steps: [DELETE] }], reply: () => reply }, shared)
}

/**
 * The refusal of a value that is larger than its cache's `maxBytes`. The service checks that too, but by then later
 * commands on the key would be queued ahead of the eviction.
 */
export function overBudget(bytes: Uint8Array | undefined, target: Target, shared: Shared): ReplyError | null {
  if (bytes === undefined || bytes.length <= MAX_BYTES_MIN || !mayEvict(target, shared)) return null
  const rejection = checkBudget({ bytes }, target.bucket, shared.node)
  return rejection && errorOfRejected(rejection)
}

export function valueIn(name: string, words: Words): Buffer | undefined {
  const at = VALUE_AT.get(name)
  return at === undefined ? undefined : words[at]
}

function mayEvict({ principal, bucket }: Target, { databases, service }: Shared): boolean {
  return (
    databases.conflictOf(bucket) === 'lww' &&
    databases.isCache(bucket) &&
    service.access.allows(principal, 'write', bucket)
  )
}
