// The parser's commands, errors and memory.

import { expect, it } from 'vitest'
import { LINE_BYTES_MAX } from '../../../src/server/resp/limits.ts'
import { ForeignProtocol, Parser } from '../../../src/server/resp/parser.ts'

const MIB = 1024 * 1024

function parse(input: string, chunkBytes = Infinity, isAuthenticated = true): (string[] | string)[] {
  const parser = new Parser(MIB)
  const commands: (string[] | string)[] = []
  for (let at = 0; at < input.length; at += chunkBytes) {
    parser.push(Buffer.from(input.slice(at, at + chunkBytes), 'latin1'))
    for (let next; (next = parser.next(isAuthenticated));)
      commands.push(next.type === 'command' ? next.words.map((word) => word.toString('latin1')) : next.detail)
  }
  return commands
}

it.each([1, 2, 7, Infinity])('reads arrays and inline commands from chunks of %d bytes', (chunkBytes) => {
  const input = `*3\r\n$3\r\nSET\r\n$0\r\n\r\n$4\r\n\r\n\xff\0\r\n*0\r\n*-1\r\n\r\n  PING\nSET "a b\\n\\x41" 'it\\'s' ""\r\n`
  expect(parse(input, chunkBytes)).toEqual([['SET', '', '\r\n\xff\0'], ['PING'], ['SET', 'a b\nA', "it's", '']])
})

it.each([
  ['*x\r\n', 'invalid multibulk length'],
  ['*99999999999\r\n', 'invalid multibulk length'],
  ['*1\r\n$-1\r\n', 'invalid bulk length'],
  ['*1\r\n$9999999999\r\n', 'invalid bulk length'],
  ['*1\r\n:1\r\n', "expected '$', got ':'"],
  ['*1\r\n$1\r\nab\r\n', 'longer than announced'],
  ['GET "a\r\n', 'unbalanced quotes'],
  ['GET "a"b\r\n', 'unbalanced quotes'],
])('refuses %j', (input, message) => expect(() => parse(input)).toThrow(message))

it('ends an endless line', () => {
  expect(() => parse('x'.repeat(LINE_BYTES_MAX + 1), 1000)).toThrow('too big inline request')
  expect(() => parse(`*1\r\n$${'1'.repeat(LINE_BYTES_MAX)}`, 1000)).toThrow('too big bulk count string')
})

it('takes only small commands before authentication', () => {
  expect(() => parse('*11\r\n', 9, false)).toThrow('unauthenticated multibulk length')
  expect(() => parse('*1\r\n$20000\r\n', 9, false)).toThrow('unauthenticated bulk length')
})

it.each(['POST / HTTP/1.1\r\n', 'SET /a HTTP/1.1\r\n', 'PING\r\nHost: a\r\n', '\x16\x03\x01'])(
  'recognizes %j as another protocol',
  (input) => expect(() => parse(input, 1)).toThrow(ForeignProtocol),
)

it('holds nothing for an announced length, and skips an oversized value', () => {
  const parser = new Parser(MIB)
  const feed = (bytes: Buffer | string): unknown => {
    parser.push(Buffer.from(bytes))
    return parser.next(true)
  }
  feed(`*2\r\n$${MIB}\r\nx`)
  expect(parser.heldBytes).toBeLessThan(1024)
  feed(`${'x'.repeat(MIB - 1)}\r\n$${8 * MIB}\r\n`)
  for (let count = 0; count < 8; count++) expect([feed(Buffer.alloc(MIB)), parser.heldBytes]).toEqual([null, 0])
  expect(feed('\r\nPING\r\n')).toMatchObject({ type: 'too-large' })
  expect(parser.next(true)).toMatchObject({ words: [Buffer.from('PING')] })
})

it('skips a command with too many words or bytes', () => {
  expect(parse(`*131073\r\n${'$0\r\n\r\n'.repeat(131_073)}PING\n`)).toEqual([
    expect.stringContaining('words'),
    ['PING'],
  ])
  expect(parse(`*33\r\n${`$${MIB}\r\n${'x'.repeat(MIB)}\r\n`.repeat(33)}`)).toEqual([expect.stringContaining('bytes')])
})
