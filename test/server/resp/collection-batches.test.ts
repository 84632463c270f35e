// The commands of one commit on a large collection, with a store that the test controls.

import { expect, it, onTestFinished, vi } from 'vitest'
import type { Job } from '../../../src/extensions/key-commands/job.ts'
import { type CellStore, SerialBatch, type SerialBatchDeps } from '../../../src/extensions/key-commands/serial-batch.ts'
import { decodeCollection, encodeHash, HASH } from '../../../src/extensions/key-commands/model/collections.ts'
import { Collection } from '../../../src/extensions/key-commands/model/decoded-collection.ts'
import type { Content } from '../../../src/core/causality/version.ts'
import type { CommandReply } from '../../../src/extensions/atomic/model/messages.ts'
import { cellOf } from '../../../src/server/resp/key-operation.ts'
import type { Words } from '../../../src/server/resp/parser.ts'
import { decodeReply, programStep } from '../../../src/server/resp/program-codec.ts'
import { RedisPrograms } from '../../../src/server/resp/programs.ts'
import { type Reply, ReplyError } from '../../../src/server/resp/reply.ts'

const FIELDS = 5000
const VALUE_BYTES_MAX = 200_000
const STORED = encodeHash(Array.from({ length: FIELDS }, (_, at) => [`field-${at}`, '0']))
const DONE = { verdict: 'done', mayApply: false } as CommandReply

/** Runs the commands as one batch whose first writes conflict. Each command is a list of words. */
async function commit(
  commands: readonly (readonly string[])[],
  conflicts: number = 0,
): Promise<{ replies: Reply[]; written: Content[] }> {
  // A clock that stands still never ends a slice.
  const now = vi.spyOn(performance, 'now').mockReturnValue(0)
  onTestFinished(() => now.mockRestore())
  const replies: Reply[] = []
  const written: Content[] = []
  const store: CellStore = {
    read: async () => cellOf({ content: { ...STORED }, expiresAtMs: null }),
    write: async (_base, { value }) =>
      written.push({ ...(value?.content as Content) }) > conflicts ? DONE : 'conflict',
  }
  const jobs = commands.map((texts) => {
    const words = texts.map((text) => Buffer.from(text)) as unknown as Words
    const steps = [programStep({ key: 'key', words, mayWrite: true, mayAddKeys: false })]
    const end = ({ results }: CommandReply): number => replies.push(decodeReply(results[0]?.content?.bytes))
    return { command: { steps }, exposures: 0, isOver: false, end } as unknown as Job
  })
  const programs = new RedisPrograms(VALUE_BYTES_MAX, vi.fn(), Math.random, vi.fn())
  await new SerialBatch({ nowMs: () => 0 } as SerialBatchDeps, programs, store, jobs).run()
  return { replies, written }
}

const increment = ['HINCRBY', 'key', 'field-7', '1']

it('parses a collection at most once and encodes it once for all commands of a commit', async () => {
  const entryOf = vi.spyOn(HASH, 'entryOf')
  const encode = vi.spyOn(Collection.prototype, 'encode')
  onTestFinished(() => [entryOf, encode].forEach((spy) => spy.mockRestore()))
  const { replies } = await commit(Array.from({ length: 32 }, () => increment))
  expect(replies.map(Number)).toEqual(Array.from({ length: 32 }, (_, at) => at + 1))
  expect(entryOf.mock.calls.length).toBeLessThanOrEqual(FIELDS)
  expect(encode).toHaveBeenCalledTimes(1)
})

it('applies the commands once if their commit is tried again', async () => {
  const { replies, written } = await commit([increment, increment], 1)
  expect(replies.map(Number)).toEqual([1, 2])
  expect(written.map((content) => decodeCollection(HASH, content)?.get('field-7'))).toEqual(['2', '2'])
  expect(decodeCollection(HASH, { ...STORED })?.get('field-7')).toBe('0')
})

it.for([
  ['a value that is too large', ['HSET', 'key', 'field-7', '100', 'large', 'x'.repeat(VALUE_BYTES_MAX - 1000)]],
  ['a script that is stopped', ['EVAL', "redis.call('HSET', KEYS[1], 'field-7', 100) while true do end", '1', 'key']],
] as const)('shows later commands nothing of %s', async ([, failing]) => {
  const { replies, written } = await commit([increment, failing, increment])
  expect(replies[1]).toBeInstanceOf(ReplyError)
  expect(Number(replies[2])).toBe(2)
  const hash = decodeCollection(HASH, written[0] as Content)
  expect([hash?.size, hash?.get('field-7')]).toEqual([FIELDS, '2'])
})
