// Sends the same seeded command sequences to Quorate and to redis-server, and compares the replies.
//
// No reply depends on timing. Every expiry is in the past or days away, no two are within `STEP_S` of each other unless
// they are the same absolute time, and a TTL is compared after rounding to that step. QUORATE_RESP_SEEDS sets the number
// of seeds.

import { type ChildProcess, spawn } from 'node:child_process'
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { TestCluster } from '../../../src/tools/testing/index.ts'
import { type PortBlock, reservePorts } from '../../../src/tools/testing/port-blocks.ts'
import { configure, startRespCluster } from './cluster.ts'
import { collectionCommand, COLLECTION_CASES } from './collection-commands.ts'
import { SCRIPTS, SCRIPTS_ON_KEYS, SHEBANGS } from './lua-scripts.ts'
import { RawClient, scanAll, type Wire, type Word } from '../../../scripts/harness/raw-redis-client.ts'
import { probe, TOOLS_ENV } from '../../../scripts/harness/redis-tools.ts'
import { IS_RELEASE } from '../../suites.ts'

const SEEDS = Number(process.env['QUORATE_RESP_SEEDS'] ?? 1)
const ROUNDS = 60
const STEP_S = 100_000

const KEYS = ['a', 'b', 'ab', 'user:1', 'é', 'a*', '[a]', 'with space']
const INTEGERS = ['0', '1', '-1', '41', '9223372036854775807', '-9223372036854775808', '9223372036854775806']
const NON_INTEGERS = ['', 'x', '1.5', '+1', ' 1', '01', '-0', '9223372036854775808']
const VALUES = [...INTEGERS, ...NON_INTEGERS, 'line\r\nbreak', Buffer.of(0, 255, 254)]
const FLOATS = ['0.1', '0.2', '-10.5', '5.0e3', '1e30', '.5', '3.', '1e-20', 'inf', 'nan', '1e5000', '1', 'x', ' 1']
const FIELDS = ['f', 'n', '2', '1', '', '__proto__', 'é', Buffer.of(0, 255)]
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
  /** Whether the database takes every command. */
  readonly #isAtomic: boolean
  readonly #isCache: boolean
  readonly #startS = Math.floor(Date.now() / 1000)
  readonly #usedSteps = new Set<number>()

  constructor(seed: number, mode: string) {
    this.#random = new SeededRandom(seed)
    this.#isAtomic = mode !== 'lww'
    this.#isCache = mode === 'cache'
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
    const field = (): Word => this.pick(FIELDS)
    const offset = (): Word => this.pick([0, 1, 3, 30, -1, -2, -30, 'x'])
    const flags = (): string[] =>
      this.#isAtomic ? this.#some(2, () => this.pick(['NX', 'xx', 'GT', 'LT', 'XX', 'no'])) : []
    const everywhere: (() => Word[])[] = [
      () => [this.pick(['GET', 'get', 'STRLEN', 'TYPE', 'TTL', 'PTTL', 'PERSIST', 'EXPIRETIME', 'PEXPIRETIME']), key()],
      () => ['GETRANGE', key(), offset(), offset()],
      () => [this.pick(['GET', 'TTL']), key()],
      () => ['SET', key(), value()],
      () => ['SET', key(), value(), ...this.#options(this.#isAtomic ? ['NX', 'XX', 'get', 'GET', 'KEEPTTL'] : [])],
      () => ['SETEX', key(), this.#time('EX'), value()],
      () => ['PSETEX', key(), this.#time('PX'), value()],
      () => ['GETEX', key(), ...this.#options(['PERSIST', 'NX'])],
      () => [this.pick(['MGET', 'DEL', 'UNLINK', 'EXISTS', 'TOUCH']), ...this.#some(3, key)],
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
      () => ['INCRBYFLOAT', key(), this.pick(FLOATS)],
      () => ['SETRANGE', key(), offset(), value()],
      () => ['DEL', key()],
      () => [this.pick(['RENAME', 'RENAMENX']), key(), key()],
      () => [this.pick(['HSET', 'HMSET']), key(), field(), value(), ...this.#some(2, () => [field(), value()]).flat()],
      () => [this.pick(['HSET', 'HSETNX', 'HINCRBY']), key(), field(), value()],
      () => ['HINCRBYFLOAT', key(), field(), this.pick(FLOATS)],
      () => [this.pick(['HGET', 'HEXISTS', 'HSTRLEN']), key(), field()],
      () => [this.pick(['HMGET', 'HDEL']), key(), ...this.#some(4, field)],
      () => [this.pick(['HGETALL', 'HLEN', 'HKEYS', 'HVALS']), key()],
      () => ['HSCAN', key(), this.pick([0, 0, 'x']), ...this.pick([[], ['MATCH', '?'], ['COUNT', 1], ['TYPE', 'a']])],
      ...Array.from({ length: 8 }, () => () => collectionCommand((items) => this.pick(items), key())),
      () => [this.pick(['EVAL', 'EVAL', 'EVAL_RO']), this.pick(SCRIPTS), 1, key(), value()],
      () => [
        this.pick(['EVALSHA', 'EVALSHA_RO']),
        hash('sha1', this.pick([...SCRIPTS.slice(0, 9), 'never loaded'])),
        1,
        key(),
        value(),
      ],
    ]
    const only = key()
    const jointKey = this.#isCache ? () => only : key
    atomic.push(
      () => ['MSETNX', jointKey(), value(), ...this.#some(2, () => [jointKey(), value()]).flat()],
      () => ['SUNIONSTORE', jointKey(), ...this.#some(3, jointKey)],
    )
    const onKeys = (): Word[] => {
      const declared = [key(), key()].slice(this.pick([0, 0, 1, 2]))
      return [this.pick(['EVAL', 'EVAL', 'EVAL_RO']), this.pick(SCRIPTS_ON_KEYS), declared.length, ...declared, key()]
    }
    if (!this.#isCache) atomic.push(onKeys, onKeys, onKeys)
    const words = this.pick(this.#isAtomic ? [...everywhere, ...atomic] : everywhere)()
    // Without their count, these two would pick a member at random.
    const isCut = this.#random.next() < 0.04 && words[0] !== 'SPOP' && words[0] !== 'SRANDMEMBER'
    return isCut ? words.slice(0, Math.max(1, words.length - 1)) : words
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
      ...['UNWATCH', 'WATCH', 'TIME 1', 'EVAL return(1) 0', 'EVAL x x', 'EVAL x -1', 'EVAL x 2 a', 'EVALSHA abc 0'],
      ...['SCRIPT LOAD return(2)', 'SCRIPT LOAD 1+', 'SCRIPT FLUSH x', `SCRIPT EXISTS a ${hash('sha1', 'return(2)')}`],
      ...["return(redis.call('exists','a')) 0", "return(redis.call('exists',KEYS[2])) 2 a b"].map(
        (rest) => `${this.#isAtomic ? 'EVAL' : 'EVAL_RO'} ${rest}`,
      ),
      ...(this.#isAtomic && !this.#isCache ? ['SELECT 0', 'SELECT 1', 'SELECT 0', 'FLUSHALL'] : []),
    ]
    return this.#random.next() < 0.1 ? ['KEYS', this.pick(PATTERNS)] : this.pick(texts).split(' ')
  }

  #transaction(): Word[][] {
    const key = this.pick(KEYS)
    const keys = this.#isCache ? [key] : [key, ...this.#some(2, () => this.pick(KEYS))]
    const command = (): Word[] =>
      this.#random.next() < 0.1 ? this.pick([['PING'], ['MULTI'], ['NOSUCH']]) : this.keyCommand(() => this.pick(keys))
    // Redis counts some commands that change nothing as a change.
    const between = this.pick([
      [],
      [],
      [['GET', key]],
      [['SET', key, 'v']],
      // In a cache, deleting a missing key counts as a change.
      this.#isCache ? [] : [['DEL', key]],
      [['UNWATCH']],
      this.#isCache ? [] : [['RENAME', this.pick(KEYS), this.pick(KEYS)]],
      [
        ['SET', key, 'v'],
        ['DEL', key],
      ],
    ])
    const watch = this.#random.next() < 0.5 ? [['WATCH', ...keys.slice(0, this.pick([1, 3]))], ...between] : []
    return [...watch, ['MULTI'], ...this.#some(6, command), [this.pick(['EXEC', 'EXEC', 'EXEC', 'DISCARD'])]]
  }

  /** One pipeline. */
  round(): Word[][] {
    const keys = [this.pick(KEYS), this.pick(KEYS)]
    return this.#some(24, () => {
      const kind = this.#random.next()
      if (kind >= 0.1)
        return kind < 0.2 && this.#isAtomic ? this.#transaction() : [this.keyCommand(() => this.pick(keys))]
      const words = this.#otherCommand()
      // Redis counts an expired key until it removes it, which a lookup does.
      return words[0] === 'DBSIZE' ? [['EXISTS', ...KEYS], words] : [words]
    }).flat()
  }
}

const UNORDERED = new Set(['KEYS', 'SMEMBERS', 'SPOP', 'SRANDMEMBER'])

function normalized(commands: readonly Word[][], replies: readonly Wire[]): Wire[] {
  const one = ([name]: readonly Word[], reply: Wire): Wire => {
    if (UNORDERED.has(String(name)) && Array.isArray(reply)) return (reply as string[]).toSorted()
    if (name === 'SSCAN' && Array.isArray(reply)) return reply.with(2, (reply[2] as string[]).toSorted())
    if (!/^P?(?:TTL|EXPIRETIME)$/.test(String(name)) || typeof reply !== 'string' || !/^:\d/.test(reply)) return reply
    const seconds = Number(reply.slice(1)) / (String(name).startsWith('P') ? 1000 : 1)
    return `about ${Math.round((seconds - (String(name).endsWith('TTL') ? 0 : Date.now() / 1000)) / STEP_S)} steps`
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

/** CI takes one protocol for each kind of bucket. */
function protocolsOf(mode: string): number[] {
  if (IS_RELEASE) return [2, 3]
  return mode === 'atomic' ? [2] : [3]
}

describe('the same replies as redis-server', () => {
  let cluster: TestCluster | undefined
  let redis: ChildProcess | undefined
  let ports: PortBlock | undefined

  beforeAll(async () => {
    if (!isInstalled) return
    ports = await reservePorts()
    const args = ['--port', String(ports.port), '--bind', '127.0.0.1', '--save', '', '--enable-debug-command', 'local']
    redis = spawn('redis-server', args, { env: TOOLS_ENV, stdio: 'ignore' })
    cluster = await startRespCluster(3)
    await configure(cluster, 'redis-2', { conflict: 'lww' })
    await configure(cluster, 'redis-3', { preset: 'cache' })
  })

  afterAll(async () => {
    await Promise.all([cluster?.stop(), redis?.kill('SIGKILL') && once(redis, 'exit')])
    ports?.release()
  })

  it('for every script, on a missing key, and each type', async ({ skip }) => {
    if (!cluster || !ports) return skip('redis-server 7.0 is not installed (Debian 12: package redis-server)')
    const { port } = ports
    using theirs = await vi.waitFor(() => RawClient.connect(port))
    using ours = await RawClient.connect(cluster.node(1).sparePort)
    const commands = SCRIPTS.flatMap((script) =>
      [
        ['TIME', 'x'],
        ['SET', 'k', '7'],
        ['HSET', 'k', 'a', 'b'],
        ['SADD', 'k', 'a'],
        ['ZADD', 'k', 1, 'a'],
      ].flatMap((first) => [['DEL', 'k'], first, ['EVAL', script, 1, 'k', '7']]),
    )
    for (const line of SHEBANGS) {
      const script = `${line}return redis.pcall('del', KEYS[1])`
      commands.push(['EVAL', script, 1, 'k'], ['EVAL_RO', script, 1, 'k'], ['SCRIPT', 'LOAD', script])
    }
    commands.push(['HELLO', 4], ['SELECT', 5], ['MULTI'], ['WATCH', 'k'], ['RESET'], ['EXEC'], ['TYPE', 'k'])
    expect(normalized(commands, await ours.pipeline(...commands))).toEqual(
      normalized(commands, await theirs.pipeline(...commands)),
    )
  })

  for (const protocol of [2, 3])
    it(`for commands and scripts on two keys of each type, RESP${protocol}`, async ({ skip }) => {
      if (!cluster || !ports) return skip('redis-server 7.0 is not installed (Debian 12: package redis-server)')
      const { port } = ports
      using theirs = await vi.waitFor(() => RawClient.connect(port))
      using ours = await RawClient.connect(cluster.node(protocol % 3).sparePort)
      for (const client of [theirs, ours]) await client.pipeline(`HELLO ${protocol}`, 'FLUSHDB')
      const split = (...texts: string[]): Word[][] => texts.map((text) => text.split(' '))
      const joint = split(
        'RENAME a b',
        'RENAMENX a b',
        'RENAME a a',
        'RENAMENX a a',
        'MSETNX a 1 b 2 a 3',
        'MSETNX a 1 b',
      )
      joint.push(...split('SUNIONSTORE b a', 'SUNIONSTORE a a', 'SUNIONSTORE ab a b'))
      const scripts = SCRIPTS_ON_KEYS.map((script) => ['EVAL', script, 2, 'a', 'b', 'ab'])
      const states = [['PING'], ['SET a 1', `EXPIRE a ${STEP_S}`], ['SADD a 5 4', 'SADD b 4 6', `EXPIRE b ${STEP_S}`]]
      states.push(['ZADD a 1 x', 'SET b 2'])
      const shown = split(
        'MULTI',
        'MGET a b ab',
        'TYPE a',
        'TYPE b',
        'TTL a',
        'TTL b',
        'SMEMBERS b',
        'SMEMBERS ab',
        'EXEC',
      )
      const commands = [...joint, ...scripts].flatMap((words) =>
        states.flatMap((state) => [...split('DEL a b ab', ...state), words, ...shown]),
      )
      const [expected, actual] = await Promise.all([theirs.pipeline(...commands), ours.pipeline(...commands)])
      expect(normalized(commands, actual)).toEqual(normalized(commands, expected))
    })

  it('for the names of the fields of CLIENT INFO', async ({ skip }) => {
    if (!cluster || !ports) return skip('redis-server 7.0 is not installed (Debian 12: package redis-server)')
    const namesAt = async (port: number): Promise<string> => {
      using client = await vi.waitFor(() => RawClient.connect(port))
      return String(await client.send('CLIENT', 'INFO')).replaceAll(/=\S*/g, '')
    }
    expect(await namesAt(cluster.node(1).sparePort)).toBe(await namesAt(ports.port))
  })

  for (const [mode, database] of Object.entries({ atomic: 0, cache: 3 }))
    for (const protocol of protocolsOf(mode))
      it(`for sets and sorted sets in a bucket of the kind ${mode}, RESP${protocol}`, async ({ skip }) => {
        if (!cluster || !ports) return skip('redis-server 7.0 is not installed (Debian 12: package redis-server)')
        const { port } = ports
        using theirs = await vi.waitFor(() => RawClient.connect(port))
        using ours = await RawClient.connect(cluster.node(protocol % 3).sparePort)
        for (const client of [theirs, ours]) await client.pipeline(`HELLO ${protocol}`, `SELECT ${database}`, 'FLUSHDB')
        const generator = new Generator(database + protocol, mode)
        const random = Array.from({ length: 1500 * SEEDS }, () => collectionCommand((items) => generator.pick(items)))
        const commands = [...COLLECTION_CASES, ...random]
        const [expected, actual] = await Promise.all([theirs.pipeline(...commands), ours.pipeline(...commands)])
        expect(normalized(commands, actual)).toEqual(normalized(commands, expected))
      })

  for (const mode of ['atomic', 'lww', 'cache'])
    for (const protocol of protocolsOf(mode))
      for (let index = 0; index < SEEDS; index++) {
        const seed = 2 * index + protocol
        it(`in a bucket of the kind ${mode}, RESP${protocol}, seed ${seed}`, async ({ skip }) => {
          if (!cluster || !ports) return skip('redis-server 7.0 is not installed (Debian 12: package redis-server)')
          const { port } = ports
          using theirs = await vi.waitFor(() => RawClient.connect(port))
          using ours = await RawClient.connect(cluster.node(seed % 3).sparePort)
          for (const client of [theirs, ours]) {
            const [, ...replies] = await client.pipeline(
              `HELLO ${protocol}`,
              'FLUSHALL',
              'SCRIPT FLUSH',
              `SELECT ${{ lww: 2, cache: 3 }[mode] ?? 0}`,
            )
            expect(replies).toEqual(['+OK', '+OK', '+OK'])
            await client.pipeline(...SCRIPTS.slice(0, 9).map((script) => ['SCRIPT', 'LOAD', script]))
          }
          // Otherwise a timer decides when Redis removes an expired key.
          expect(await theirs.pipeline('DEBUG SET-ACTIVE-EXPIRE 0')).toEqual(['+OK'])
          const generator = new Generator(seed, mode)
          for (let round = 0; round < ROUNDS; round++) {
            const commands = generator.round()
            const [expected, actual] = await Promise.all([theirs.pipeline(...commands), ours.pipeline(...commands)])
            expect(normalized(commands, actual)).toEqual(normalized(commands, expected))
            if (round % 5 > 0) continue
            const options = [
              'MATCH',
              generator.pick(PATTERNS),
              'COUNT',
              generator.pick([1, 3, 100]),
              ...generator.pick([[], ...['hash', 'string', 'set', 'zset'].map((type) => ['TYPE', type])]),
            ]
            expect(await scanAll([ours], ...options)).toEqual([...new Set(await scanAll([theirs], ...options))])
          }
        })
      }
})
