// Harness for the Redis port's parser. The first byte of the input gives the size of the chunks in which the rest arrives.

import * as fc from 'fast-check'
import { Parser, ProtocolError } from '../../../src/server/resp/parser.ts'
import { about, assertProperty, type Harness, harness } from '../harness.ts'
import type { Draft } from '../input-builder.ts'

const VALUE_BYTES_MAX = 1024

interface Reading {
  /** Each command as its words, or why it was skipped. */
  readonly commands: readonly (readonly Buffer[] | string)[]
  readonly error: string | null
}

function readAll(bytes: Buffer, chunkBytes: number): Reading {
  const parser = new Parser(VALUE_BYTES_MAX)
  const commands: Reading['commands'][number][] = []
  try {
    for (let at = 0; at < bytes.length; at += chunkBytes) {
      parser.push(bytes.subarray(at, at + chunkBytes))
      for (let next = parser.next(true); next !== null; next = parser.next(true))
        commands.push(next.type === 'command' ? next.words : next.detail)
    }
    return { commands, error: null }
  } catch (error) {
    if (error instanceof ProtocolError) return { commands, error: error.message }
    throw error
  }
}

function arrayOf(words: readonly string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${Buffer.byteLength(word)}\r\n${word}\r\n`).join('')}`
}

const length = fc.constantFrom('0', '-1', '01', '70000', '131073', '536870912', '2147483648', '9'.repeat(30), '')
const inlinePiece = fc.constantFrom('GET', ' ', '"', "'", '\\', '\\x4', '1', '\t', '\0', 'Host:', ' / HTTP/1.1')
const piece = fc.oneof(
  { weight: 4, arbitrary: fc.array(fc.string({ unit: 'binary' }), { maxLength: 5 }).map(arrayOf) },
  fc.array(inlinePiece).map((pieces) => `${pieces.join('')}\r\n`),
  fc.tuple(length, length).map(([count, bytes]) => `*${count}\r\n$${bytes}\r\n`),
)

export const respHarness: Harness = harness<Reading>({
  name: 'resp',
  weight: 2,
  grammar: fc.tuple(fc.nat(255), fc.array(piece, { maxLength: 6 })).map(
    ([size, pieces]): Draft =>
      (builder) =>
        builder.raw(Buffer.concat([Buffer.of(size), Buffer.from(pieces.join(''))])),
  ),
  samples: () => [Buffer.from(`\x02${arrayOf(['SET', 'k', 'a\r\nb'])}SET "a\\x41" 'b c'\n${arrayOf(['GET', ''])}`)],
  isDeclared: () => false,
  read: (bytes) => readAll(bytes.subarray(1), 1 + (bytes[0] ?? 0)),
  check: (reading, bytes) => {
    const whole = readAll(bytes.subarray(1), bytes.length)
    assertProperty(JSON.stringify(reading) === JSON.stringify(whole), 'the commands depend on the chunks')
    assertProperty(
      reading.commands.every((words) => words.length > 0),
      'a command has no name',
    )
  },
  kindOf: ({ commands, error }) => `${about(commands.length)} commands, ${error?.slice(0, 12) ?? 'no error'}`,
})
