// The shortcut for plain commands must mean what the command table means.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { KeyCommand, Shared } from '../../../src/server/resp/commands/command.ts'
import { COMMANDS } from '../../../src/server/resp/commands/table.ts'
import { Parser, type Words } from '../../../src/server/resp/parser.ts'
import { plainOf, planOf } from '../../../src/server/resp/plain-commands.ts'

const VALUE_BYTES_MAX = 8
const shared = { limits: { valueBytesMax: VALUE_BYTES_MAX }, node: { nowMs: () => 1e12 } } as Shared

const key = fc.constantFrom('k', 'key:1', '', '.', '..', 'é', 'a b')
const value = fc.string({ maxLength: VALUE_BYTES_MAX + 2 })
const time = fc.constantFrom('1', '60', '0', '-1', '01', '1.5', '', 'x', '3153600000', '3153600001', '9'.repeat(20))
const command = fc.oneof(
  fc.tuple(fc.constantFrom('GET', 'get', 'gEt', 'GAT'), key),
  fc.tuple(fc.constantFrom('SET', 'set'), key, value),
  fc.tuple(fc.constant('SET'), key, value, fc.constantFrom('EX', 'px', 'NX', 'EXAT'), time),
  fc.tuple(fc.constant('SETEX'), key, time, value),
)

test('a plain command has the operations of its plan', async () => {
  let plain = 0
  await fc.assert(
    fc.property(command, (texts) => {
      const parser = new Parser(VALUE_BYTES_MAX)
      const bulks = texts.map((text) => `$${Buffer.byteLength(text)}\r\n${text}\r\n`)
      parser.push(Buffer.from(`*${texts.length}\r\n${bulks.join('')}`))
      const parsed = parser.next(true, plainOf)
      if (parsed?.type !== 'plain') return
      plain++
      const { plan } = COMMANDS.get(texts[0].toLowerCase()) as KeyCommand
      const words = texts.map((text) => Buffer.from(text)) as unknown as Words
      expect(planOf(parsed).operations).toEqual(plan(words, shared).operations)
    }),
    { numRuns: 2000 },
  )
  expect(plain).toBeGreaterThan(100)
})
