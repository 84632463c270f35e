// Which reads of a collection run as programs when they share a command with a change.

import { expect, it } from 'vitest'
import type { KeyCommand, Shared } from '../../../src/server/resp/commands/command.ts'
import { COMMANDS } from '../../../src/server/resp/commands/table.ts'
import { joinSteps } from '../../../src/server/resp/joined-steps.ts'
import type { Words } from '../../../src/server/resp/parser.ts'

function opsOf(lines: readonly string[]): string[] {
  const shared = {
    limits: { valueBytesMax: 1 << 20 },
  } as unknown as Shared
  const operations = lines.flatMap((line) => {
    const words = line.split(' ').map((word) => Buffer.from(word)) as unknown as Words
    return (COMMANDS.get(String(words[0])) as KeyCommand).plan(words, shared).operations
  })
  return joinSteps(operations, shared).steps.map(({ op }) => op)
}

it.for([
  ['zrank k a', 'program'],
  ['zcount k 0 1', 'program'],
  ['hmget k a b', 'program'],
  ['zrevrange k 0 9 withscores', 'program'],
  ['zrange k -10 -1', 'program'],
  ['zrangebyscore k 0 1 limit 0 10', 'program'],
  ['zrange k 0 -1', 'get'],
  ['zrange k 0 1000', 'get'],
  ['zrangebyscore k 0 1', 'get'],
  ['hgetall k', 'get'],
  ['get k', 'get'],
] as const)('after a change, %j runs as a %s', ([line, op]) => {
  expect(opsOf(['zincrby k 1 a', line])).toEqual(['program', op])
})

it('runs no read as a program without a change, or with long arguments', () => {
  expect(opsOf(['zrank k a', 'zcard k'])).toEqual(['get', 'get'])
  expect(opsOf(['hset k a 1', `hget k ${'a'.repeat(1000)}`])).toEqual(['program', 'get'])
})

it('runs only as many reads as programs as certainly fit into the limit on their replies', () => {
  const ops = opsOf(['hset k a 1', 'hmget k a a a', 'hget k a', 'hlen k'])
  expect(ops).toEqual(['program', 'program', 'get', 'program'])
})
