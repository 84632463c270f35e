// Checks how the benchmark dialects encode tasks, and that they accept only correct responses.

import { expect, test } from 'vitest'
import { ABSENT, type Dialect, HttpDialect, RedisDialect, type Task } from '../../../scripts/harness/load/dialects.ts'
import { keyOf, valueOf } from '../../../scripts/harness/load/key-space.ts'
import { RESP } from '../../../scripts/harness/load/wire.ts'

const PUT: Task = { kind: 'put', index: 5, version: 2, ttlSeconds: null, creates: false }
const GET: Task = { ...PUT, kind: 'get' }
const [key, value] = [keyOf(5), valueOf(5, 2).toString('latin1')]

function encoded(dialect: Dialect, task: Task): string {
  const target = Buffer.alloc(dialect.bytesMax + 10)
  return target.toString('latin1', 3, dialect.write(target, 3, task))
}

function isRight(dialect: Dialect, task: Task, status: number, head: string, body: string): boolean {
  const bytes = Buffer.from(`..${head}${body}`, 'latin1')
  return dialect.isRight(task, status, bytes, 2 + head.length, bytes.length, 2)
}

const HEAD = 'HTTP/1.1 204 No Content\r\nquorate-context: abc_-1\r\nquorate-siblings: 1\r\n\r\n'

test('encodes requests with their TTL and context headers', () => {
  const dialect = new HttpDialect({ context: 'latest' })
  const target = `/v1/kv/bench/${key} HTTP/1.1\r\nHost: 127.0.0.1\r\n`
  const start = `PUT ${target}Content-Type: application/octet-stream\r\nContent-Length: 100\r\n`
  expect(encoded(dialect, PUT)).toBe(`${start}Quorate-Context: latest\r\n\r\n${value}`)
  expect(encoded(dialect, { ...PUT, creates: true })).toBe(`${start}\r\n${value}`)
  expect(encoded(dialect, { ...PUT, creates: true, ttlSeconds: 60 })).toBe(`${start}Quorate-TTL: 60\r\n\r\n${value}`)
  expect(encoded(new HttpDialect({ context: 'none' }), PUT)).toBe(`${start}\r\n${value}`)
  expect(encoded(dialect, GET)).toBe(`GET ${target}\r\n`)
  expect(encoded(dialect, { ...PUT, kind: 'delete' })).toBe(`DELETE ${target}\r\n`)
})

test("sends the context from the key's last response", () => {
  const dialect = new HttpDialect({ context: 'carried' })
  expect(isRight(dialect, PUT, 204, HEAD, '')).toBe(true)
  expect(encoded(dialect, PUT)).toContain(`\r\nQuorate-Context: abc_-1\r\n\r\n${value}`)
  expect(encoded(dialect, { ...PUT, index: 6 })).toContain('\r\nQuorate-Context: latest\r\n\r\n')
})

test('accepts a put only if it succeeded with a single sibling and the expected guarantee', () => {
  const dialect = new HttpDialect({ context: 'latest', guarantee: 'strict' })
  const head = HEAD.replace('\r\n', '\r\nquorate-receipt: guarantee="strict"\r\n')
  expect(isRight(dialect, PUT, 204, head, '')).toBe(true)
  expect(isRight(dialect, PUT, 204, head.replace('strict', 'sloppy'), '')).toBe(false)
  expect(isRight(dialect, PUT, 204, head.replace('siblings: 1', 'siblings: 2'), '')).toBe(false)
  expect(isRight(dialect, PUT, 204, head.replace('siblings: 1', 'siblings: 12'), '')).toBe(false)
  for (const status of [300, 429, 503]) expect(isRight(dialect, PUT, status, head, '')).toBe(false)
})

test('accepts a read only with the expected value, or 404 for an absent key', () => {
  const dialect = new HttpDialect({ context: 'latest' })
  expect(isRight(dialect, GET, 200, HEAD, value)).toBe(true)
  expect(isRight(dialect, GET, 200, HEAD, valueOf(5, 1).toString('latin1'))).toBe(false)
  expect(isRight(dialect, GET, 300, HEAD, value)).toBe(false)
  expect(isRight(dialect, GET, 404, HEAD, '')).toBe(false)
  expect(isRight(dialect, { ...GET, version: ABSENT }, 404, HEAD, '')).toBe(true)
  expect(isRight(dialect, { ...GET, version: ABSENT }, 200, HEAD, value)).toBe(false)
})

test('encodes Redis commands and checks their replies', () => {
  const dialect = new RedisDialect()
  const set = `$3\r\nSET\r\n$11\r\n${key}\r\n$100\r\n${value}\r\n`
  expect(encoded(dialect, PUT)).toBe(`*3\r\n${set}`)
  expect(encoded(dialect, { ...PUT, ttlSeconds: 3600 })).toBe(`*5\r\n${set}$2\r\nEX\r\n$4\r\n3600\r\n`)
  expect(encoded(dialect, GET)).toBe(`*2\r\n$3\r\nGET\r\n$11\r\n${key}\r\n`)
  expect(isRight(dialect, PUT, RESP.ok, '+', 'OK')).toBe(true)
  expect(isRight(dialect, PUT, RESP.error, '-', 'ERR')).toBe(false)
  expect(isRight(dialect, GET, RESP.bulk, '$100\r\n', value)).toBe(true)
  expect(isRight(dialect, GET, RESP.nil, '$-1\r\n', '')).toBe(false)
  expect(isRight(dialect, { ...PUT, kind: 'delete' }, RESP.integer, ':', '1')).toBe(true)
  expect(isRight(dialect, { ...PUT, kind: 'delete' }, RESP.integer, ':', '0')).toBe(false)
})
