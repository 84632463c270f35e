// A key forgets the results that a client has received, and still applies no write twice.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { type Command, propose } from '../../../../src/extensions/atomic/model/proposal.ts'
import { decodeRegister, encodeRegister, type Register } from '../../../../src/extensions/atomic/model/register.ts'
import { ENTRY_BYTES } from '../../../../src/extensions/atomic/model/result-entries.ts'
import { RESULT_WINDOW_MS, RESULTS_MAX } from '../../../../src/extensions/atomic/model/result-window.ts'
import { GET } from '../../../../src/extensions/key-commands/model/steps.ts'
import { hash64, hexOf } from '../../../../src/core/hash64.ts'
import { IS_RELEASE } from '../../../suites.ts'

const idOf = (text: string) => hexOf(hash64(text))
const steps = [{ ...GET, op: 'increment', by: 1n }] as const

function numbered(client: string, number: number, floor = number, ageMs = 0): Command {
  const write = { client: idOf(client), number, floor }
  return { steps, token: { id: idOf(`${client} ${number}`), fingerprint: '01020304', write }, ageMs }
}

function users(key: string, ageMs = 0): Command {
  return { steps, token: { id: idOf(key), fingerprint: '01020304' }, ageMs }
}

class Key {
  register: Register | null = null
  monotonicMs = 0

  run(commands: readonly Command[]) {
    const { monotonicMs } = this
    const proposing = { run: 1, ballot: 2 ** 50, nowMs: 0, monotonicMs }
    const { register, results } = propose(this.register, commands, proposing)
    this.register = decodeRegister(encodeRegister(register))
    return results.map((result) => (typeof result === 'string' ? result : Number(result[0]?.sum)))
  }

  get entries(): number {
    return (this.register?.results?.entries.length ?? 0) / ENTRY_BYTES
  }

  /** Cuts the window as releases before 0.6.0 did when they stored it. */
  truncate(): void {
    const results = this.register!.results!
    this.register = {
      ...this.register!,
      results: { ...results, entries: results.entries.subarray(-RESULTS_MAX * ENTRY_BYTES) },
    }
  }
}

const times = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i))

test('a lone client leaves one result, however often it writes, and its late copies are refused', () => {
  const key = new Key()
  for (let number = 1; number <= 500; number++) key.run([numbered('a', number)])
  expect(key.entries).toBe(2)
  expect(key.run([numbered('a', 500), numbered('a', 499), numbered('a', 1)])).toEqual([500, 'too-old', 'too-old'])
})

test('the results at and above the floor stay, also if an earlier write arrives last', () => {
  const key = new Key()
  key.run([numbered('a', 1), numbered('a', 4, 2)])
  key.run([numbered('a', 2, 1)])
  expect(key.run([numbered('a', 1), numbered('a', 2, 1), numbered('a', 3, 1), numbered('a', 4, 2)])).toEqual([
    'too-old',
    3,
    4,
    2,
  ])
})

test('a busy client pushes out no result of another', () => {
  const key = new Key()
  key.run([users('mine'), numbered('b', 1)])
  key.run(times(2 * RESULTS_MAX, (i) => numbered('a', i + 1)))
  expect(key.run([users('mine', 10), numbered('b', 1, 1, 10), users('new', 10)])).toEqual([1, 2, 2 * RESULTS_MAX + 3])
})

if (IS_RELEASE)
  test('clients that write once are remembered as long as the keys of users, and no longer', () => {
    const key = new Key()
    key.run(times(RESULTS_MAX - 2, (i) => numbered(`c${i}`, 1)))
    expect(key.run([numbered('c0', 1, 1, 5000), numbered('retried', 1, 1, 5000)])).toEqual([1, RESULTS_MAX - 1])
    key.run(times(10_000, (i) => numbered(`d${i}`, 1)))
    expect(key.entries).toBe(2 * RESULTS_MAX)
    expect(key.run([numbered('c0', 1, 1, 5000)])).toEqual(['too-old'])
  })

test('a window that has pushed out a result keeps saying so until its oldest entry ages out, and then shrinks', () => {
  const key = new Key()
  key.run([users('pushed out'), ...times(RESULTS_MAX, (i) => numbered('a', i + 1, 1))])
  for (let number = RESULTS_MAX + 1; key.monotonicMs < RESULT_WINDOW_MS - 2000; number++) {
    key.monotonicMs += 20_000 - 100
    expect(key.run([numbered('a', number), users('pushed out', key.monotonicMs)])[1]).toBe('too-old')
    expect(key.entries).toBeGreaterThanOrEqual(RESULTS_MAX)
  }
  key.monotonicMs += 5000
  key.run([numbered('a', 2 * RESULTS_MAX)])
  expect(key.entries).toBe(2)
})

test('a result that a stored window has lost is not applied again', () => {
  const key = new Key()
  key.run([users('first'), ...times(RESULTS_MAX / 2 + 10, (i) => numbered(`c${i}`, 1)), users('last')])
  key.truncate()
  expect(key.run([users('first', 100), numbered('c10', 2), users('last', 100)])[0]).toBe('too-old')
  expect(key.run([users('first', 100), numbered('c10', 1), numbered('c11', 1)])).toEqual(['too-old', 'too-old', 13])
})

test('no write applies twice, and one that its client still waits for is never refused', async () => {
  const action = fc.record({
    client: fc.nat(2),
    what: fc.constantFrom('begin', 'end', 'deliver', 'deliver'),
    pick: fc.nat(),
  })
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 80, size: 'max' }), (actions) => {
      const key = new Key()
      const writes: { client: number; number: number; command: Command; isOpen: boolean; sum?: number }[] = []
      for (const { client, what, pick } of actions) {
        const write = writes[pick % writes.length]
        if (what === 'begin' || write === undefined) {
          const number = writes.length + 1
          const floor = writes.find((one) => one.client === client && one.isOpen)?.number ?? number
          writes.push({ client, number, command: numbered(String(client), number, floor), isOpen: true })
        } else if (what === 'end') {
          write.isOpen = false
        } else {
          const [result] = key.run([write.command])
          if (result === 'too-old') expect(write.isOpen).toBe(false)
          else expect(result).toBe((write.sum ??= result as number))
        }
      }
    }),
  )
})
