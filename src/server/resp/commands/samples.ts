// Chooses members at random. A write that runs again chooses anew, which is safe: its reply and the value that it
// stores always come from the same run.

import type { Collection, CollectionType } from '../../../extensions/key-commands/model/decoded-collection.ts'
import type { Member } from '../../../extensions/key-commands/model/member-list.ts'
import { GET } from '../../../extensions/key-commands/model/steps.ts'
import type { Context } from '../draft.ts'
import { COSTLY_ELEMENTS_MIN, SAMPLE_BYTES_MAX, SAMPLE_MEMBERS_MAX } from '../limits.ts'
import type { Words } from '../parser.ts'
import { type Reply, ReplyError } from '../reply.ts'
import { integerOf, SYNTAX, wordOf } from './arguments.ts'
import { bulkOf, collectionIn } from './collections.ts'
import type { KeyCommand } from './command.ts'
import { onKey, reading } from './plans.ts'

const COUNT_MAX = 2n ** 63n - 1n
const TOO_MANY = new ReplyError(
  `TOOLARGE a negative count returns at most ${SAMPLE_MEMBERS_MAX} members and ${SAMPLE_BYTES_MAX} bytes; ask for fewer`,
)

/** Up to `count` different members. This is a Fisher–Yates shuffle that stops early and only records its swaps. */
export function sampleOf<Value>(
  collection: Collection<Value>,
  count: number,
  { random }: Context,
): readonly Member<Value>[] {
  if (count >= collection.size) return collection.members()
  const swapped = new Map<number, number>()
  return Array.from({ length: count }, (_, at) => {
    const other = at + Math.floor(random() * (collection.size - at))
    const chosen = swapped.get(other) ?? other
    swapped.set(other, swapped.get(at) ?? at)
    return collection.at(chosen)
  })
}

/** With a negative count, members may repeat, so the size of the collection does not limit that of the reply. */
function replyOf<Value>(collection: Collection<Value>, count: number, withValues: boolean, context: Context): Reply {
  if (collection.size === 0) return []
  if (-count > SAMPLE_MEMBERS_MAX) throw TOO_MANY
  const randomMember = (): Member<Value> => collection.at(Math.floor(context.random() * collection.size))
  const chosen = count < 0 ? Array.from({ length: -count }, randomMember) : sampleOf(collection, count, context)
  const valueOf = ({ value }: Member<Value>): string => (withValues ? (value as string) : '')
  let bytes = 0
  if (count < 0)
    for (const member of chosen)
      if ((bytes += member.name.length + valueOf(member).length) > SAMPLE_BYTES_MAX) throw TOO_MANY
  if (!withValues) return chosen.map(({ name }) => bulkOf(name))
  return { pairs: chosen.map((member) => [bulkOf(member.name), bulkOf(valueOf(member))]) }
}

function countOf(words: Words, isHash: boolean): number {
  if (!isHash && words.length > 3) throw SYNTAX
  const count = integerOf(words[2])
  if (count < -COUNT_MAX)
    throw new ReplyError(`ERR value is out of range, value must between -${COUNT_MAX} and ${COUNT_MAX}`)
  if (words.length === 3) return Number(count)
  if (words.length > 4 || wordOf(words[3]) !== 'withvalues') throw SYNTAX
  if (count > COUNT_MAX / 2n || -count > COUNT_MAX / 2n) throw new ReplyError('ERR value is out of range')
  return Number(count)
}

/** SRANDMEMBER and HRANDFIELD. */
export function sampling<Value>(type: CollectionType<Value>): KeyCommand {
  return reading(-2, (words, context) => {
    if (words.length === 2)
      return onKey(words, [GET], (result) => bulkOf(sampleOf(collectionIn(type, result), 1, context)[0]?.name))
    const count = countOf(words, type.name === 'hash')
    return {
      ...onKey(words, [GET], (result) => replyOf(collectionIn(type, result), count, words.length === 4, context)),
      isCostly: -count > COSTLY_ELEMENTS_MIN,
    }
  })
}
