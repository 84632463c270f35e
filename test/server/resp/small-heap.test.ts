// The commands with the most work and the largest replies, on a real node with a heap of 256 MiB.

import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import type { TestCluster } from '../../../src/tools/testing/index.ts'
import { configure, startRespCluster } from './cluster.ts'
import { RawClient, type Word } from '../../../scripts/harness/raw-redis-client.ts'

type Command = string | readonly Word[]

const matching = (pattern: RegExp): unknown => expect.stringMatching(pattern)
const repeated = <Item>(length: number, item: Item): Item[] => Array<Item>(length).fill(item)
const multi = (commands: readonly Command[]): Command[] => ['MULTI', ...commands, 'EXEC']
const countOf = (text: string, part: string): number => text.split(part).length - 1
const CACHE = 1
/** Four of these samples stay below the limit of a reply, and five exceed it. */
const SAMPLE = 'SRANDMEMBER wide -1000'
const TOO_LARGE = '-ERR the reply would exceed'

let cluster: TestCluster

async function connect(database: number = 0): Promise<RawClient> {
  const client = await RawClient.connect(cluster.node(0).sparePort)
  onTestFinished(() => void client.socket.destroy())
  await client.send('SELECT', database)
  return client
}

/** The replies as one text, because parsing them would take far longer than the node does. */
async function outputOf(commands: readonly Command[], database?: number): Promise<string> {
  return (await connect(database)).outputOf(...commands)
}

beforeAll(async () => {
  cluster = await startRespCluster(1, [], { memory: true, env: { NODE_OPTIONS: '--max-old-space-size=256' } })
  await configure(cluster, `redis-${CACHE}`, { preset: 'cache' })
  using client = await RawClient.connect(cluster.node(0).sparePort)
  for (const database of [0, CACHE])
    await client.pipeline(`SELECT ${database}`, 'SADD one a', ['SADD', 'wide', 'x'.repeat(16_000)])
})
afterAll(() => cluster.stop())

it('answers a transaction whose replies have millions of elements, up to the limit of a reply', async () => {
  const output = await outputOf(multi(repeated(50, 'SRANDMEMBER one -100000')))
  expect([countOf(output, '*100000\r\n'), countOf(output, TOO_LARGE)]).toEqual([40, 10])
})

it('keeps the large replies of a transaction in order and in the protocol of its connection', async () => {
  const client = await connect()
  await client.pipeline(['HSET', 'hash', 'a', 'x'.repeat(20_000)], 'ZADD scores 1.5 a', 'HELLO 3')
  const reads = ['HGETALL hash', 'HGET hash b', 'HLEN hash', 'GET hash', 'TYPE hash']
  for (const commands of [reads, [...reads, 'ZRANGE scores 0 -1 WITHSCORES', 'SMEMBERS one', 'COMMAND INFO get']]) {
    const alone = await client.pipeline(...commands)
    expect((await client.pipeline(...multi(commands))).at(-1)).toEqual([`*${commands.length}`, ...alone])
  }
})

it('answers each of many connections that ask for large transactions at once', async () => {
  const outputs = await Promise.all(repeated(5, multi(repeated(3, SAMPLE))).map((commands) => outputOf(commands)))
  const answered = outputs.map((output) => countOf(output, '*1000\r\n') + countOf(output, 'replies in progress'))
  expect(answered).toEqual(repeated(5, 3))
})

it('writes nothing if the replies of a transaction on several keys are too large', async () => {
  expect(countOf(await outputOf(multi(['SET unwritten 1', ...repeated(5, SAMPLE)])), TOO_LARGE)).toBe(6)
  expect(await (await connect()).send('EXISTS', 'unwritten')).toBe(':0')
})

it('starts no script of a batch whose reply is too large already', async () => {
  const script = ['EVAL', "return redis.call('incr', 'unwritten')", 0]
  expect(countOf(await outputOf(multi([...repeated(5, SAMPLE), script]), CACHE), TOO_LARGE)).toBe(1)
  expect(await (await connect(CACHE)).send('EXISTS', 'unwritten')).toBe(':0')
})

it('counts the reports of a transaction towards the limit of its reply', async () => {
  const output = await outputOf(multi([...repeated(5, SAMPLE), ...repeated(1000, 'COMMAND'), 'INFO', 'PING']))
  expect([countOf(output, TOO_LARGE), output.includes('+PONG')]).toEqual([1001, true])
})

it('refuses a transaction that holds too many new values', async () => {
  const commands = Array.from({ length: 40 }, (_, at) => `SETRANGE padded:${at} 1000000 x`)
  expect(countOf(await outputOf(multi(commands)), '-TOOLARGE a transaction holds at most')).toBe(40)
  expect(await (await connect()).send('EXISTS', 'padded:0')).toBe(':0')
})

it('answers each change of one key with its own result, although the results need several batches', async () => {
  const clients = await Promise.all(repeated(8, 0).map(connect))
  const commands = multi(repeated(10, [['APPEND', 'grown', 'x'], 'SETRANGE grown 0 y', 'GET grown']).flat())
  await clients[0]?.send('SET', 'grown', Buffer.alloc(900_000))
  const outputs = await Promise.all(clients.map((client) => client.outputOf(...commands)))
  const lengths = outputs.flatMap((output) => output.match(/(?<=\$)9\d{5}/g) ?? []).map(Number)
  expect(lengths.sort((a, b) => a - b)).toEqual(Array.from({ length: 80 }, (_, at) => 900_001 + at))
})

it('refuses a pattern that needs too many comparisons, in any command', async () => {
  const client = await connect()
  const [text, pattern] = ['a'.repeat(100_000), `*${'a'.repeat(500)}b*`]
  const keys = Array.from({ length: 200 }, (_, at) => [`${text.slice(0, 1000)}${at}`, 1])
  await client.pipeline('SELECT 2', ['SADD', 's', text], ['HSET', 'h', text, 1], ['ZADD', 'z', 1, text])
  await client.send('MSET', ...keys.flat())
  const commands = [
    ...['s', 'h', 'z'].map((key) => `${key}SCAN ${key} 0 MATCH ${pattern}`),
    `SCAN 0 COUNT 1000 MATCH ${pattern}`,
    `KEYS ${pattern}`,
  ]
  expect(await client.pipeline(...commands)).toEqual(commands.map(() => matching(/^-ERR the pattern needs more/)))
  expect(await client.send('KEYS', `*${'a'.repeat(500)}*`)).toHaveLength(1 + keys.length)
})

it.each([
  ['a reply that repeats a value', "redis.pcall('mget', unpack(KEYS))", /the reply would exceed/],
  ['JSON with many escapes', "cjson.encode({ (('\\1'):rep(4000)):rep(4000) })", /encode returns at most|stopped after/],
])('ends a script that builds %s', async (_name, body, why) => {
  const client = await connect()
  await client.send('SET', 'long', Buffer.alloc(900_000))
  expect(await client.send('EVAL', body, 1000, ...repeated(1000, 'long'))).toMatch(why)
})

it('cuts the text of an error that a script returns', async () => {
  const reply = await (await connect()).send('EVAL', "return { err = (('x'):rep(2000)):rep(1000) }", 0)
  expect(reply).toHaveLength(1 + 2 ** 20)
})
