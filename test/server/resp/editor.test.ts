// Commands make new versions of a collection, which are encoded only when their bytes are needed.

import * as fc from 'fast-check'
import { expect, it, onTestFinished, vi } from 'vitest'
import { SORTED_SET } from '../../../src/extensions/key-commands/model/collections.ts'
import type { Cell } from '../../../src/extensions/key-commands/model/steps.ts'
import type { KeyCommand } from '../../../src/server/resp/commands/command.ts'
import { COMMANDS } from '../../../src/server/resp/commands/table.ts'
import { Draft } from '../../../src/server/resp/draft.ts'
import type { Words } from '../../../src/server/resp/parser.ts'
import { attempt, type Reply, ValueTooLarge } from '../../../src/server/resp/reply.ts'

const ABSENT: Cell = { revision: 0, value: null }
const draftOf = (cell: Cell, valueBytesMax: number = 1 << 20): Draft =>
  new Draft(cell, { node: { nowMs: () => 0 }, limits: { valueBytesMax }, random: Math.random }, 0)
const textOf = ({ value }: Cell): string => Buffer.from(value?.content.bytes ?? []).toString()

function run(draft: Draft, line: string): Reply {
  const words = line.split(' ').map((word) => Buffer.from(word, 'latin1')) as unknown as Words
  const { change, plan } = COMMANDS.get(String(words[0])) as KeyCommand
  return attempt(() => {
    if (change) return change(words, draft)
    const { operations, reply } = plan(words, draft.context)
    return reply(operations.flatMap(({ steps }) => steps.map((step) => draft.apply(step))))
  })
}

it('encodes only what is near the changes of a large collection, whatever reads come between them', () => {
  const first = draftOf(ABSENT)
  run(first, `zadd k ${Array.from({ length: 10_000 }, (_, at) => `${at} old${at}`).join(' ')}`)
  const before = textOf(first.cell)
  const jsonOf = vi.spyOn(SORTED_SET, 'jsonOf')
  onTestFinished(() => jsonOf.mockRestore())
  let { cell } = first
  for (let at = 1; at <= 50; at++) {
    const draft = draftOf(cell)
    const replies = [`zadd k ${-at} m${at}`, 'zrange k 0 0', 'zrank k old0'].map((line) => run(draft, line))
    expect(replies).toEqual([1, [`m${at}`], at])
    cell = draft.cell
  }
  const added = Array.from({ length: 50 }, (_, at) => [`m${50 - at}`, at - 50])
  expect(JSON.parse(textOf(cell))).toEqual([...added, ...(JSON.parse(before) as unknown[])])
  expect(jsonOf.mock.calls.length).toBeLessThan(200)
})

it('keeps none of the changes of a command that is too large', () => {
  const draft = draftOf(ABSENT, 100)
  const lines = ['sadd k a', 'sadd k b', `sadd k c ${'\x01'.repeat(20)}`, 'sismember k c', 'sadd k d']
  expect(lines.map((line) => run(draft, line))).toEqual([1, 1, expect.any(ValueTooLarge), 0, 1])
  expect(textOf(draft.cell)).toBe('["a","b","d"]')
})

it('gives the replies and the value that a draft for each command gives', async () => {
  const changes = ['zadd k # m#', 'zincrby k -# m#', 'zrem k m#', 'zpopmax k', 'zremrangebyrank k # #', 'del k']
  const others = ['zrange k 0 -1', 'zrank k m#', 'type k', 'sadd k m#', 'hset k m# #', 'hdel k m#', 'hgetall k']
  const lines = fc
    .tuple(fc.constantFrom(...changes, ...others), fc.nat(4))
    .map(([line, number]) => line.replaceAll('#', String(number)))
  await fc.assert(
    fc.property(fc.array(lines, { size: 'medium' }), (all) => {
      const shared = draftOf(ABSENT)
      let separate = draftOf(ABSENT)
      for (const line of all) {
        separate = draftOf(separate.cell)
        expect(run(shared, line)).toEqual(run(separate, line))
      }
      expect(textOf(shared.cell)).toBe(textOf(separate.cell))
    }),
  )
})

it('leaves the value with which a draft began as it was', () => {
  const first = draftOf(ABSENT)
  for (const line of ['sadd k a', 'sadd k b', 'sadd k c']) run(first, line)
  const second = draftOf(first.cell)
  for (const line of ['srem k a', 'sadd k d']) run(second, line)
  expect([textOf(first.cell), textOf(second.cell)]).toEqual(['["a","b","c"]', '["b","c","d"]'])
})

it.for([
  ['sadd k \x01\x01\x01#', 'TOOLARGE'],
  ['zadd k -1.2345678901234567e-6 \xff#', 'TOOLARGE'],
  ['hset k \xff# \xfe', 'ERR'],
] as const)('refuses exactly the first %j that does not fit', ([line, code]) => {
  const [draft, unlimited] = [draftOf(ABSENT, 2000), draftOf(ABSENT)]
  for (let at = 0, fits = true; fits; at++) {
    const [reply] = [draft, unlimited].map((one) => run(one, line.replace('#', String(at))))
    fits = textOf(unlimited.cell).length <= 2000
    expect(reply instanceof ValueTooLarge ? reply.message.split(' ')[0] : reply).toBe(fits ? 1 : code)
  }
})
