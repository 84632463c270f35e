// Sends the same seeded command sequences to Quorate and to redis-server, and compares the replies.
//
// No reply depends on timing. Every expiry is in the past or days away, no two are within `STEP_S` of each other unless
// they are the same absolute time, and a TTL is compared after rounding to that step. QUORATE_RESP_SEEDS sets the number
// of seeds.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { SeededRandom } from '../../src/simulator/seeded-random.ts'
import type { TestCluster } from '../../src/testing/index.ts'
import { type PortBlock, reservePorts } from '../../src/testing/port-blocks.ts'
import { configure, startRespCluster } from './cluster.ts'
import { RawClient, scanAll, type Wire, type Word } from './raw-client.ts'
import { probe, TOOLS_ENV } from './tools.ts'

const SEEDS = Number(process.env['QUORATE_RESP_SEEDS'] ?? 2)
const ROUNDS = 60
const STEP_S = 100_000

const KEYS = ['a', 'b', 'ab', 'user:1', 'é', 'a*', '[a]', 'with space']
const INTEGERS = ['0', '1', '-1', '41', '9223372036854775807', '-9223372036854775808', '9223372036854775806']
const NON_INTEGERS = ['', 'x', '1.5', '+1', ' 1', '01', '-0', '9223372036854775808']
const VALUES = [...INTEGERS, ...NON_INTEGERS, 'line\r\nbreak', Buffer.of(0, 255, 254)]
const PATTERNS = [
  '*',
  'a*',
  '?',
  '??',
  '[ab]',
  '[^a]*',
  '[a-c]b',
  '[c-a]',
  'a\\*',
  '\\[a]',
  '*:*',
  '*a*e',
  '[a',
  'é',
  '',
]

class Generator {
  readonly #random: SeededRandom
  readonly #isAtomic: boolean
  readonly #startS = Math.floor(Date.now() / 1000)
  readonly #usedSteps = new Set<number>()

  constructor(seed: number, isAtomic: boolean) {
    this.#random = new SeededRandom(seed)
    this.#isAtomic = isAtomic
  }

  pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.#random.next() * items.length)] as T
  }

  #some<T>(most: number, make: () => T): T[] {
    return Array.from({ length: Math.floor(this.#random.next() * (most + 1)) }, make)
  }

  #time(unit: string): Word {
    if (this.#random.next() < 0.2)
      return this.pick(['0', '-5', 'soon', '-9223372036854775808', unit.endsWith('AT') ? '1' : ''])
    if (unit !== 'PXAT' && this.#random.next() < 0.05) return '9223372036854775807'
    const scale = unit.startsWith('P') ? 1000 : 1
    // Absolute times repeat, and are odd multiples of the step. Relative ones are unique even multiples.
    if (unit.endsWith('AT')) return (this.#startS + this.pick([1, 5001, 15_001]) * STEP_S) * scale
    let steps = 0
    while (steps === 0 || this.#usedSteps.has(steps)) steps = 2 * Math.floor(this.#random.next() * 10_000)
    this.#usedSteps.add(steps)
    return steps * STEP_S * scale
  }

  #options(flags: readonly string[]): Word[] {
    const option = (): Word[] => {
      const name = this.pick([...flags, 'EX', 'PX', 'EXAT', 'PXAT', 'bogus'])
      return /^[EP]X/.test(name) ? [name, this.#time(name)] : [name]
    }
    return this.#some(2, option).flat()
  }

  keyCommand(key: () => string): Word[] {
    const value = (): Word => this.pick(VALUES)
    const flags = (): string[] =>
      this.#isAtomic ? this.#some(2, () => this.pick(['NX', 'xx', 'GT', 'LT', 'XX', 'no'])) : []
    const everywhere: (() => Word[])[] = [
      () => [this.pick(['GET', 'get', 'STRLEN', 'TYPE', 'TTL', 'PTTL', 'PERSIST']), key()],
      () => [this.pick(['GET', 'TTL']), key()],
      () => ['SET', key(), value()],
      () => ['SET', key(), value(), ...this.#options(this.#isAtomic ? ['NX', 'XX', 'get', 'GET', 'KEEPTTL'] : [])],
      () => ['SETEX', key(), this.#time('EX'), value()],
      () => ['PSETEX', key(), this.#time('PX'), value()],
      () => ['GETEX', key(), ...this.#options(['PERSIST', 'NX'])],
      () => [this.pick(['MGET', 'DEL', 'UNLINK', 'EXISTS']), ...this.#some(3, key)],
      () => ['MSET', ...this.#some(3, () => [key(), value()]).flat(), ...this.pick([[], [], [key()]])],
      () => ['EXPIRE', key(), this.#time('EX'), ...flags()],
      () => ['PEXPIRE', key(), this.#time('PX'), ...flags()],
      () => ['EXPIREAT', key(), this.#time('EXAT'), ...flags()],
      () => ['PEXPIREAT', key(), this.#time('PXAT'), ...flags()],
    ]
    const atomic: (() => Word[])[] = [
      () => [this.pick(['INCR', 'DECR', 'GETDEL']), key()],
      () => [this.pick(['INCRBY', 'DECRBY', 'APPEND']), key(), value()],
      () => [this.pick(['SETNX', 'GETSET', 'APPEND']), key(), value()],
      () => ['SET', key(), value(), ...this.#some(3, () => this.pick(['NX', 'XX', 'GET', 'KEEPTTL']))],
    ]
    const words = this.pick(this.#isAtomic ? [...everywhere, ...atomic] : everywhere)()
    return this.#random.next() < 0.04 ? words.slice(0, Math.max(1, words.length - 1)) : words
  }

  #otherCommand(): Word[] {
    const texts = [
      ...['PING', 'PING hi', 'PING a b', 'ECHO hi', 'ECHO', 'DBSIZE', 'DBSIZE 1', 'FLUSHDB now', 'FLUSHDB SYNC'],
      ...['EXEC', 'DISCARD', 'EXEC 1', 'MULTI 1', 'SELECT 99', 'SELECT -1', 'SELECT x', 'NOSUCH a b', 'constructor'],
      ...[
        'CLIENT SETNAME app',
        'CLIENT GETNAME',
        'CLIENT SETNAME é',
        'CLIENT SETNAME',
        'CLIENT',
        'CONFIG GET',
        'CONFIG GET timeout',
      ],
      ...['HELLO 4', 'HELLO x', 'HELLO 3 bogus', 'AUTH x', 'AUTH default x', 'AUTH bob x', 'AUTH a b c'],
      ...['SCAN x', 'SCAN 0 COUNT 0', 'SCAN 0 COUNT x', 'SCAN 0 MATCH', 'SCAN 0 a b', 'SCAN 18446744073709551616'],
      ...(this.#isAtomic ? ['SELECT 0', 'SELECT 1', 'SELECT 0', 'FLUSHALL'] : []),
    ]
    return this.#random.next() < 0.1 ? ['KEYS', this.pick(PATTERNS)] : this.pick(texts).split(' ')
  }

  #transaction(): Word[][] {
    const key = this.pick(KEYS)
    const command = (): Word[] =>
      this.#random.next() < 0.1 ? this.pick([['PING'], ['MULTI'], ['NOSUCH']]) : this.keyCommand(() => key)
    return [['MULTI'], ...this.#some(6, command), [this.pick(['EXEC', 'EXEC', 'EXEC', 'DISCARD'])]]
  }

  /** One pipeline. */
  round(): Word[][] {
    const keys = [this.pick(KEYS), this.pick(KEYS)]
    return this.#some(24, () => {
      const kind = this.#random.next()
      if (kind < 0.1) return [this.#otherCommand()]
      return kind < 0.2 && this.#isAtomic ? this.#transaction() : [this.keyCommand(() => this.pick(keys))]
    }).flat()
  }
}

function normalized(commands: readonly Word[][], replies: readonly Wire[]): Wire[] {
  const one = ([name]: readonly Word[], reply: Wire): Wire => {
    if (name === 'KEYS' && Array.isArray(reply)) return (reply as string[]).toSorted()
    if ((name !== 'TTL' && name !== 'PTTL') || typeof reply !== 'string' || !/^:\d/.test(reply)) return reply
    return `about ${Math.round(Number(reply.slice(1)) / STEP_S / (name === 'TTL' ? 1 : 1000))} steps`
  }
  let queued: Word[][] = []
  return commands.map((words, index) => {
    let reply = one(words, replies[index] as Wire)
    if (words[0] === 'MULTI' && reply === '+OK') queued = []
    if (reply === '+QUEUED') queued.push(words)
    if (words[0] === 'EXEC' && Array.isArray(reply)) reply = reply.map((item, at) => one(queued[at - 1] ?? [], item))
    return [words.join(' '), reply]
  })
}

// Other versions word some errors differently.
const isInstalled = /\bv=7\.0\./.test(probe('redis-server', '--version') ?? '')

describe('the same replies as redis-server', { timeout: 300_000 }, () => {
  let cluster: TestCluster | undefined
  let redis: ChildProcess | undefined
  let ports: PortBlock | undefined

  beforeAll(async () => {
    if (!isInstalled) return
    ports = await reservePorts()
    const args = ['--port', String(ports.port), '--bind', '127.0.0.1', '--save', '']
    redis = spawn('redis-server', args, { env: TOOLS_ENV, stdio: 'ignore' })
    cluster = await startRespCluster(3)
    await configure(cluster, 'redis-2', { conflict: 'lww' })
  }, 120_000)

  afterAll(async () => {
    await Promise.all([cluster?.stop(), redis?.kill('SIGKILL') && once(redis, 'exit')])
    ports?.release()
  })

  for (const mode of ['atomic', 'lww'])
    for (const protocol of [2, 3])
      for (let index = 0; index < SEEDS; index++) {
        const seed = 2 * index + protocol
        it(`in an ${mode} bucket, RESP${protocol}, seed ${seed}`, async ({ skip }) => {
          if (!cluster || !ports) return skip('redis-server 7.0 is not installed (Debian 12: package redis-server)')
          const { port } = ports
          using theirs = await vi.waitFor(() => RawClient.connect(port), { timeout: 60_000 })
          using ours = await RawClient.connect(cluster.node(seed % 3).sparePort)
          for (const client of [theirs, ours]) {
            const [, ...replies] = await client.pipeline(
              `HELLO ${protocol}`,
              'FLUSHALL',
              `SELECT ${mode === 'lww' ? 2 : 0}`,
            )
            expect(replies).toEqual(['+OK', '+OK'])
          }
          const generator = new Generator(seed, mode === 'atomic')
          for (let round = 0; round < ROUNDS; round++) {
            const commands = generator.round()
            const [expected, actual] = await Promise.all([theirs.pipeline(...commands), ours.pipeline(...commands)])
            expect(normalized(commands, actual)).toEqual(normalized(commands, expected))
            if (round % 5 > 0) continue
            const options = ['MATCH', generator.pick(PATTERNS), 'COUNT', generator.pick([1, 3, 100])]
            expect(await scanAll([ours], ...options)).toEqual([...new Set(await scanAll([theirs], ...options))])
          }
        })
      }
})
