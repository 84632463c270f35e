// Random pipelines through several connections and nodes must have the replies of one sequential order, which keeps the
// order of each connection and of real time. A write without a certain outcome may take effect at any later time, or never.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { CLOSED, type RawClient, type Wire } from '../../../scripts/harness/raw-redis-client.ts'
import { IS_RELEASE } from '../../suites.ts'
import { InMemoryPorts } from './in-memory-ports.ts'

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']
const NIL = '$-1'
const ROUNDS = IS_RELEASE ? 40 : 8

/** A key, and its value as a reply has it. No two writes have the same value. */
type Entry = readonly [key: string, value: string]

interface Operation {
  readonly reads: readonly Entry[]
  readonly writes: readonly Entry[]
  /** The operations that must take effect first. */
  readonly after: readonly Operation[]
  readonly isCertain: boolean
}

/** Searches for the order. It never overwrites a value that is still to be read, so the operations left name the state. */
function hasOrder(history: readonly Operation[]): boolean {
  const seen = new Set(history.flatMap(({ reads }) => reads.map(String)))
  const all = history.filter(({ isCertain, writes }) => isCertain || writes.some((entry) => seen.has(String(entry))))
  const tried = new Set<string>()
  const search = (left: ReadonlySet<Operation>, values: ReadonlyMap<string, string>): boolean => {
    const state = all.map((one) => Number(left.has(one))).join('')
    if (tried.has(state)) return false
    tried.add(state)
    const holds = ([key, value]: Entry): boolean => (values.get(key) ?? NIL) === value
    const isNeeded = (key: string, writer: Operation): boolean =>
      left.values().some((one) => one !== writer && one.reads.some((read) => read[0] === key && holds(read)))
    const possible = [...left]
      .filter(({ after, reads }) => !after.some((earlier) => left.has(earlier)) && reads.every(holds))
      .filter((one) => !one.writes.some(([key]) => isNeeded(key, one)))
    const take = (one: Operation): boolean =>
      search(left.difference(new Set([one])), new Map([...values, ...one.writes]))
    const read = possible.find(({ writes }) => writes.length === 0)
    return left.size === 0 || (read ? take(read) : possible.some(take))
  }
  return search(new Set(all), new Map())
}

interface Call {
  readonly commands: readonly string[]
  /** The keys whose values the last reply has. */
  readonly reads: readonly string[]
  readonly writes: readonly string[]
}

type CallOf = (x: string, y: string, value: string) => Call

const CALLS: readonly CallOf[] = [
  (x) => ({ commands: [`GET ${x}`], reads: [x], writes: [] }),
  (x, _, value) => ({ commands: [`SET ${x} ${value}`], reads: [], writes: [x] }),
  (x, _, value) => ({ commands: [`GETSET ${x} ${value}`], reads: [x], writes: [x] }),
  (x, y) => ({ commands: [`MGET ${x} ${y}`], reads: [x, y], writes: [] }),
  (x, y, value) => ({ commands: [`MSET ${x} ${value} ${y} ${value}`], reads: [], writes: [x, y] }),
  (x, y, value) => ({ commands: ['MULTI', `GET ${x}`, `SET ${y} ${value}`, 'EXEC'], reads: [x], writes: [y] }),
]
const anyCall = fc.tuple(
  fc.constantFrom(...CALLS.slice(0, 2), ...CALLS),
  fc.constantFrom(...KEYS),
  fc.constantFrom(...KEYS),
)
const pipelinesOfOneClient = fc.array(fc.array(anyCall, { minLength: 1, maxLength: 10 }), {
  minLength: 2,
  maxLength: 3,
})

/** Records what the clients of one round do. */
class History {
  readonly operations: Operation[] = []
  readonly failures: Wire[] = []
  #values = 0

  async send(client: RawClient, calls: readonly ((value: string) => Call)[]): Promise<void> {
    const after = this.operations.filter(({ isCertain }) => isCertain)
    const sent = calls.map((callOf) => {
      const value = `v${this.#values++}`
      const call = callOf(value)
      return { call, value, replies: client.pipeline(...call.commands) }
    })
    for (const { call, value, replies } of sent) {
      const reply = (await replies).at(-1)!
      const isCertain = reply !== CLOSED && !String(reply).startsWith('-')
      if (!isCertain) this.failures.push(reply)
      if (String(reply).startsWith('-TRYAGAIN')) continue
      const values = typeof reply === 'string' ? [reply] : reply.slice(1)
      const reads = isCertain ? call.reads.map((key, at): Entry => [key, String(values[at])]) : []
      const writes = call.writes.map((key): Entry => [key, `$${value}`])
      const operation = { reads, writes, after: [...after], isCertain }
      this.operations.push(operation)
      if (isCertain) after.push(operation)
    }
  }
}

test('the checker refuses a pointer without its page, unless the write of the page was in doubt', () => {
  for (const isCertain of [true, false]) {
    const page: Operation = { reads: [], writes: [['page', '$1']], after: [], isCertain }
    const pointer: Operation = {
      reads: [],
      writes: [['pointer', '$2']],
      after: isCertain ? [page] : [],
      isCertain: true,
    }
    const follow: Operation = { reads: pointer.writes, writes: [], after: [], isCertain: true }
    const miss: Operation = { reads: [['page', NIL]], writes: [], after: [follow], isCertain: true }
    expect(hasOrder([page, pointer, follow, miss])).toBe(!isCertain)
  }
})

test.for([0, 1])('pipelines have one order, before and after node %i is killed', async (victim) => {
  await using ports = await InMemoryPorts.start()
  const clients = await Promise.all([2, 0, 0, 1].map((at) => ports.connect(at)))
  const rounds = await fc.sample(fc.tuple(...clients.map(() => pipelinesOfOneClient)), { numRuns: 2 * ROUNDS + 3 })
  const killsAt = ROUNDS * (victim + 1)
  for (const [round, ofClients] of rounds.entries()) {
    const history = new History()
    const run = async (client: RawClient, at: number): Promise<void> => {
      for (const pipeline of client.socket.closed ? [] : ofClients[at]!) {
        const calls = pipeline.map(([callOf, x, y]) => callOf.bind(null, x + round, y + round))
        await history.send(client, calls)
        if (round === killsAt) await ports.kill(victim)
      }
    }
    await Promise.all(clients.map(run))
    const reads = KEYS.map((key) => key + round)
    await history.send(clients[0]!, [() => ({ commands: [`MGET ${reads.join(' ')}`], reads, writes: [] })])
    const isAllowed = (reply: Wire): boolean => round >= killsAt && /^(?:closed|-UNKNOWN|-TRYAGAIN)/.test(String(reply))
    expect(history.failures.filter((reply) => !isAllowed(reply))).toEqual([])
    expect(history.operations.at(-1)?.reads).toHaveLength(KEYS.length)
    expect(hasOrder(history.operations), `round ${round}`).toBe(true)
  }
  expect(ports.takeTransactions(2).some(({ unlockedKeys, isReadOnly }) => unlockedKeys && !isReadOnly)).toBe(true)
})
