// The limits on the work of one command on copies of keys, where nothing can pause it, and on that of cjson.

import * as fc from 'fast-check'
import { expect, it, onTestFinished, vi } from 'vitest'
import { encodeSet } from '../../../src/extensions/key-commands/model/collections.ts'
import type { Cell } from '../../../src/extensions/key-commands/model/steps.ts'
import type { KeyCommand } from '../../../src/server/resp/commands/command.ts'
import { Editor } from '../../../src/server/resp/commands/collections.ts'
import { formatNumber } from '../../../src/server/resp/commands/floats.ts'
import { runOnDrafts, TOO_MANY_MEMBERS } from '../../../src/server/resp/commands/plans.ts'
import { COMMANDS } from '../../../src/server/resp/commands/table.ts'
import { Drafts } from '../../../src/server/resp/draft.ts'
import { cellOf } from '../../../src/server/resp/key-operation.ts'
import { LUA_JSON_BYTES_MAX, READ_MEMBERS_MAX } from '../../../src/server/resp/limits.ts'
import { decodeJson, encodeJson } from '../../../src/server/resp/lua/cjson.ts'
import type { Words } from '../../../src/server/resp/parser.ts'
import { encodeReply, type Reply, ReplyError, ValueTooLarge, weightOf } from '../../../src/server/resp/reply.ts'

const MEMBERS = READ_MEMBERS_MAX / 3
const SETS = new Map(['a', 'b', 'c', 'd'].map((key, first) => [key, setFrom(first)]))

function setFrom(first: number): Cell {
  const content = encodeSet(Array.from({ length: MEMBERS }, (_, at) => (first + at).toString(36)))
  return cellOf({ content, expiresAtMs: null })
}

function run(...texts: string[]): { reply: Reply; changed: string[] } {
  const drafts = new Drafts(SETS, { node: { nowMs: () => 0 }, limits: { valueBytesMax: 1 << 20 }, random: Math.random })
  const words = texts.map((text) => Buffer.from(text)) as unknown as Words
  const reply = runOnDrafts(drafts, COMMANDS.get(texts[0] as string) as KeyCommand, words)
  return { reply, changed: [...drafts.changes.keys()] }
}

it('unites sets up to the limit of members, counting each key once', () => {
  expect(run('sunionstore', 'to', 'a', 'b', 'a', 'a', 'c', 'absent')).toEqual({ reply: MEMBERS + 2, changed: ['to'] })
  expect(run('sunionstore', 'to', 'a', 'b', 'c', 'd')).toEqual({ reply: TOO_MANY_MEMBERS, changed: [] })
})

it('applies that limit to MGET, but not to commands that need no members', () => {
  expect(run('mget', 'a', 'b', 'a', 'c', 'absent').reply).toEqual([null, null, null, null, null])
  expect(run('mget', ...SETS.keys()).reply).toBe(TOO_MANY_MEMBERS)
  expect([run('exists', ...SETS.keys()).reply, run('del', ...SETS.keys()).reply]).toEqual([4, 4])
})

it('stops adding members once they cannot fit', () => {
  const set = vi.spyOn(Editor.prototype, 'set')
  onTestFinished(() => set.mockRestore())
  const members = Array.from({ length: 100 }, (_, at) => String(at).padStart(100_000))
  expect(run('sadd', 'new', ...members)).toEqual({ reply: expect.any(ValueTooLarge) as unknown, changed: [] })
  expect(set).toHaveBeenCalledTimes(11)
})

it('weighs every kind of reply by its text', () => {
  const text = 'x'.repeat(1000)
  const replies: Reply[] = [
    new ReplyError(text),
    { status: text },
    { verbatim: text },
    { encoded: [Buffer.from(text)] },
  ]
  for (const reply of replies) expect(weightOf([reply])).toBeGreaterThan(text.length)
})

it('encodes a reply of many pieces in order', () => {
  const texts = Array.from({ length: 20_000 }, (_, at) => `é${at}`)
  const reply = texts.map((text, at) => (at < 5000 && at % 2 === 0 ? Buffer.from(text) : text))
  const bulks = texts.map((text) => `$${Buffer.byteLength(text)}\r\n${text}\r\n`)
  expect(encodeReply(reply, 2).toString()).toBe(`*20000\r\n${bulks.join('')}`)
})

it('rounds a tie to the even digit, also with the most binary places that a tie can have', () => {
  expect([formatNumber(2 ** -25, 17), formatNumber(0.125, 2)]).toEqual(['2.9802322387695312e-08', '0.12'])
})

it('encodes long strings as JSON, up to a limit on the escaped text', () => {
  const text = 'a/\xff"'.repeat(50_000)
  expect(Buffer.from(encodeJson(text)).toString('latin1')).toBe(JSON.stringify(text).replaceAll('/', '\\/'))
  expect(() => encodeJson('\x01'.repeat(LUA_JSON_BYTES_MAX / 4))).toThrow(/cjson.encode returns at most/)
})

it('decodes any escapes in JSON to UTF-8', async () => {
  const escapes = ['a', 'u0041', '\\\\', '\\"', '\\u0022', '\\u005c', '\\u00e9', '\\u4E00', '\\ud83d', '\\ude00']
  await fc.assert(
    fc.property(fc.string({ unit: fc.constantFrom(...escapes) }), (text) => {
      expect(decodeJson(`"${text}"`)).toBe(Buffer.from(JSON.parse(`"${text}"`) as string).toString('latin1'))
    }),
    { numRuns: 1000 },
  )
})
