// A cache that refuses an unconditional SET for its size evicts the key's old value, as memcached does. Many clients
// ignore the error, and would go on reading the value that they meant to replace.

import { checkBudget } from '../service/checks.ts'
import { MAX_BYTES_MIN } from '../service/limits.ts'
import { wordOf } from './commands/arguments.ts'
import type { CommandPlan, KeyCommand, Shared } from './commands/command.ts'
import { DELETE } from './commands/plans.ts'
import { hasArity } from './commands/server.ts'
import { errorOfRejected } from './failures.ts'
import type { Target } from './key-operation.ts'
import { OUTLINE_WORDS, type Words } from './parser.ts'
import { asReply, ReplyError, ValueTooLarge } from './reply.ts'

/** The position of the value among each command's words. */
const VALUE_AT: ReadonlyMap<string, number> = new Map(Object.entries({ set: 2, setex: 3, psetex: 3 }))

/**
 * Evicts the key and answers with `refusal`. Null unless that is about the size of a valid, unconditional SET in a
 * cache. `words` may be the parser's outline of the command.
 */
export function evictionInstead(words: Words, refusal: unknown, target: Target, shared: Shared): CommandPlan | null {
  // A full outline may have lost a condition.
  if (!(refusal instanceof ValueTooLarge) || words.length >= OUTLINE_WORDS) return null
  const name = wordOf(words[0])
  const valueAt = VALUE_AT.get(name)
  const command = shared.commands.get(name) as KeyCommand | undefined
  if (!valueAt || !command || !hasArity(words, command.arity) || !mayEvict(target, shared)) return null
  try {
    const [operation] = command.plan(words.with(valueAt, Buffer.alloc(0)) as unknown as Words, shared).operations
    const isUnconditional = operation?.steps.every(({ condition }) => condition === 'always')
    return operation && isUnconditional ? evictionOf(operation.key, refusal) : null
  } catch (error) {
    asReply(error)
    return null
  }
}

export function evictionOf(key: string, refusal: ReplyError): CommandPlan {
  const reply = new ReplyError(`${refusal.message}; the key's old value, if any, was evicted`)
  return { operations: [{ key, steps: [DELETE] }], reply: () => reply }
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
