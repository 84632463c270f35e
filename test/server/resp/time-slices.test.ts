// How costly work is spread over the iterations of the event loop, with a clock that only the work advances.

import { expect, it, onTestFinished, vi } from 'vitest'
import type { KeyCommand } from '../../../src/server/resp/commands/command.ts'
import { COMMANDS } from '../../../src/server/resp/commands/table.ts'
import { CostlyWork } from '../../../src/server/resp/costly-work.ts'
import { LARGE_VALUE_BYTES_MIN, LISTED_KEYS_MAX, LONG_SLICE_MS, SLICE_MS } from '../../../src/server/resp/limits.ts'
import { Semaphore } from '../../../src/support/semaphore.ts'
import { type Owner, ProgramQueue } from '../../../src/server/resp/program-queue.ts'
import { RedisPrograms } from '../../../src/server/resp/programs.ts'
import type { Words } from '../../../src/server/resp/parser.ts'
import { slices } from '../../../src/server/resp/time-slices.ts'

const LUA = { isUsable: () => true, load: async () => {}, discard: () => {} }

/** Returns a log, and a function that takes time and adds its name to the log. */
function workLog(): { log: string[]; work: (name: string, ms?: number) => void } {
  let nowMs = 0
  const now = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  onTestFinished(() => now.mockRestore())
  const log: string[] = []
  const work = (name: string, ms: number = SLICE_MS): void => {
    nowMs += ms
    log.push(name)
  }
  return { log, work }
}

it('runs as much work in each iteration as fits into one slice', async () => {
  const { log, work } = workLog()
  const iterations: number[] = []
  for (let at = 0; at < 6; at++)
    slices.run(() => {
      work('work', SLICE_MS / 2)
      iterations.push(slices.iteration)
    })
  expect(log).toHaveLength(2)
  await expect
    .poll(() => iterations.map((iteration) => iteration - (iterations[0] as number)))
    .toEqual([0, 0, 1, 1, 2, 2])
})

it('lets connections alternate, however much work each has', async () => {
  const { log, work } = workLog()
  const [first, second] = [new CostlyWork(() => true), new CostlyWork(() => true)]
  slices.runLater(() => {})
  for (let at = 0; at < 3; at++) first.add(null, () => work('first'))
  second.add(null, () => work('second'))
  await expect.poll(() => log).toEqual(['first', 'second', 'first', 'first'])
})

it('holds work back until it may run, and lets later work pass', async () => {
  const { log, work } = workLog()
  const allowed = new Set(['later'])
  const queue = new CostlyWork<string>((tag) => allowed.has(tag))
  for (const tag of ['earlier', 'later']) queue.add(tag, () => work(tag))
  await expect.poll(() => log).toEqual(['later'])
  allowed.add('earlier')
  queue.resume()
  await expect.poll(() => log).toEqual(['later', 'earlier'])
})

it('starts a listing only when its page has room, and in the order of arrival', async () => {
  const pool = new Semaphore(LISTED_KEYS_MAX)
  const started: number[] = []
  const first = await pool.reserve(LISTED_KEYS_MAX - 10)
  const later = [1000, 10].map((keys) => pool.reserve(keys).then(() => started.push(keys)))
  await new Promise(setImmediate)
  expect(started).toEqual([])
  first[Symbol.dispose]()
  await Promise.all(later)
  expect(started).toEqual([1000, 10])
})

it('moves the programs of an owner that outlasts a slice behind the others, and keeps their order', async () => {
  const { log, work } = workLog()
  const queue = new ProgramQueue(null)
  const long: Owner = { script: null }
  const runs = ['1', '2', '3'].map((name) => queue.run(long, 1, () => work(name)))
  await Promise.all([...runs, queue.run({ script: null }, 1, () => work('other'))])
  expect(log).toEqual(['1', 'other', '2', '3'])
})

it('ends a task of many steps with its slice', async () => {
  const { work } = workLog()
  expect(await new ProgramQueue(null).run({ script: null }, 100, () => work('step', SLICE_MS / 4))).toBe(4)
})

it('runs other scripts before one that has just been slow', async () => {
  const { log, work } = workLog()
  const queue = new ProgramQueue(LUA)
  const names = ['slow', 'slow', 'slow', 'quick']
  await Promise.all(
    names.map((name) =>
      queue.run({ script: Buffer.from(name) }, 1, () => work(name, name === 'slow' ? LONG_SLICE_MS : 0)),
    ),
  )
  expect(log).toEqual(['slow', 'quick', 'slow', 'slow'])
})

it('does not take a script for slow because the one after it was stopped and is tried again', async () => {
  const { log, work } = workLog()
  const queue = new ProgramQueue(LUA)
  const quick = (): Promise<number> => queue.run({ script: Buffer.from('quick') }, 1, () => work('quick', 0))
  const starved = (): Promise<number> =>
    queue.run({ script: Buffer.from('starved') }, 1, (_step, stop) => {
      if (stop !== null) return
      work('starved', LONG_SLICE_MS)
      throw Object.assign(new Error('timed out'), { code: 'ERR_SCRIPT_EXECUTION_TIMEOUT' })
    })
  await Promise.all([quick().then(quick), starved()])
  expect(log.slice(0, 3)).toEqual(['quick', 'starved', 'quick'])
})

it('runs a command on one key while transactions wait', async () => {
  const { log, work } = workLog()
  const exists = vi.spyOn(COMMANDS.get('exists') as KeyCommand, 'plan')
  onTestFinished(() => exists.mockRestore())
  exists.mockImplementation(() => {
    work('transaction')
    return { operations: [], reply: () => 0 }
  })
  const programs = new RedisPrograms(1 << 20, vi.fn(), Math.random, vi.fn())
  const words = [Buffer.from('EXISTS'), Buffer.from('key')] as const
  const sequence = await programs.sequenceOf([{ key: null, words, mayWrite: true, mayAddKeys: true }], Infinity)
  const transactions = [1, 2, 3].map(() => sequence({ read: () => new Map() }, 0))
  await Promise.all([...transactions, programs.schedule(() => work('command'), {}, 0)])
  expect(log).toEqual(['transaction', 'command', 'transaction', 'transaction'])
})

it('runs a command on a small value while commands on many large ones wait', async () => {
  const { log, work } = workLog()
  const programs = new RedisPrograms(1 << 20, vi.fn(), Math.random, vi.fn())
  const large = [1, 2, 3].map(() => programs.schedule(() => work('large'), {}, LARGE_VALUE_BYTES_MIN))
  await Promise.all([...large, programs.schedule(() => work('small'), {}, 100)])
  expect(log).toEqual(['large', 'small', 'large', 'large'])
})

it('runs a command on a collection while scripts wait', async () => {
  const programs = new RedisPrograms(1 << 20, vi.fn(), Math.random, vi.fn())
  const ended: string[] = []
  const run = async (...texts: string[]): Promise<void> => {
    const words = texts.map((text) => Buffer.from(text)) as unknown as Words
    const sequence = await programs.sequenceOf([{ key: null, words, mayWrite: true, mayAddKeys: true }], Infinity)
    await sequence({ read: () => new Map() }, 0)
    ended.push(texts[0] as string)
  }
  await Promise.all([run('EVAL', 'while 1 do end', '0'), run('EVAL', 'while 2 do end', '0'), run('SADD', 'set', 'a')])
  expect(ended.at(-1)).toBe('EVAL')
})
