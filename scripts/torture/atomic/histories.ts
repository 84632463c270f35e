// Clients that send random operations through random nodes, and record them for the simulator's linearizability checker.
// They move to a new key every few dozen operations, because the checker's search grows quickly with a history's length.

import { setTimeout as delay } from 'node:timers/promises'
import {
  type Call,
  type Condition,
  type Operation,
  whyNotLinearizable,
} from '../../simulator/checkers/atomic/linearizability.ts'
import type { Answer } from '../../../src/simulator/atomic/values.ts'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Cluster } from '../../harness/cluster.ts'
import type { Answer as Response } from '../../harness/http-client.ts'
import { repeat, type RunningLoad, startLoad } from '../../harness/load/loop.ts'
import type { Verdict } from '../verdict.ts'
import { attempt, type Attempted, type Request, untilAnswered } from './requests.ts'

const CLIENTS = 5
const OPERATIONS_PER_KEY = 40
const ATTEMPTS_MAX = 3
const PACE_MS = 20
const OPS = ['get', 'get', 'get', 'put', 'put', 'increment', 'increment', 'delete', 'touch'] as const
type Op = (typeof OPS)[number]
const METHODS = { get: 'GET', put: 'PUT', delete: 'DELETE', touch: 'POST', increment: 'POST' } as const

interface Key {
  readonly name: string
  readonly history: Operation[]
  /** The value that some client saw last, for conditional writes. */
  seen: { readonly etag: string; readonly value: number } | null
}

export class Histories {
  /** The number of operations that got an answer. */
  answered = 0
  readonly #cluster: Cluster
  readonly #verdict: Verdict
  readonly #random: SeededRandom
  readonly #keys: Key[] = []

  constructor(cluster: Cluster, verdict: Verdict, random: SeededRandom) {
    this.#cluster = cluster
    this.#verdict = verdict
    this.#random = random
  }

  start(): RunningLoad {
    return startLoad(CLIENTS, {}, async ({ index }) => {
      await this.#operate(index)
      await delay(this.#random.next() * PACE_MS)
    })
  }

  /** Reads every key once more, so that a write that was lost later shows too. */
  async check(): Promise<void> {
    await repeat(this.#keys.length, CLIENTS, async (at) => {
      const { name, history } = this.#keys[at] as Key
      const start = performance.now()
      const answer = answerOf('get', await untilAnswered(this.#cluster, at, { method: 'GET', key: name }))
      history.push({ call: { op: 'get' }, start, end: performance.now(), answer })
    })
    for (const { name, history } of this.#keys) {
      const why = whyNotLinearizable(history)
      if (this.#verdict.hold(why === null, `the history of ${name} is not linearizable: ${why}`))
        this.#verdict.count('linearizable histories')
    }
  }

  async #operate(number: number): Promise<void> {
    const random = this.#random
    const at = Math.floor(number / OPERATIONS_PER_KEY)
    const key = (this.#keys[at] ??= { name: `history-${at}`, history: [], seen: null })
    const op = random.pick(OPS)
    const amount = random.integer(1, 2 ** 31)
    const [condition, conditionHeaders] = op === 'get' ? ALWAYS : conditionOn(key, random)
    const hasKey = op !== 'get' && random.chance(0.6)
    const start = performance.now()
    let result: Attempted = 'not-applied'
    for (let left = hasKey ? ATTEMPTS_MAX : 1; left > 0 && typeof result === 'string'; left--) {
      const age = result === 'unknown' && { 'quorate-retry-age': String(Math.ceil(performance.now() - start)) }
      const request: Request = {
        method: METHODS[op],
        key: key.name,
        suffix: METHODS[op] === 'POST' ? `/${op}` : '',
        ...(op === 'put' && { body: String(amount) }),
        ...(op === 'increment' && { body: JSON.stringify({ by: amount }) }),
        headers: {
          ...conditionHeaders,
          'quorate-timeout': '1000',
          ...(op === 'touch' && { 'quorate-ttl': 'none' }),
          ...(hasKey && { 'idempotency-key': `operation-${number}`, ...age }),
        },
      }
      const attempted = await attempt(this.#cluster, random.pick(this.#cluster.nodes), request)
      if (attempted !== 'not-applied') result = attempted
    }
    this.#verdict.count(`operations ${typeof result === 'string' ? result : 'answered'}`)
    if (op !== 'get')
      this.#verdict.writes[result === 'not-applied' ? 'failed' : result === 'unknown' ? result : 'acknowledged']++
    if (result === 'not-applied') return
    const call = callOf(op, condition, amount)
    if (result === 'unknown') return void key.history.push({ call, start, end: Infinity, answer: null })
    const answer = answerOf(op, result)
    key.history.push({ call, start, end: performance.now(), answer })
    this.answered++
    const value = op === 'put' && answer.isMet ? amount : answer.value
    const { etag } = result.headers
    if (value !== undefined && etag !== undefined) key.seen = { etag, value }
  }
}

type Conditional = readonly [Condition, Readonly<Record<string, string>>]

const ALWAYS: Conditional = ['always', {}]

function conditionOn({ seen }: Key, random: SeededRandom): Conditional {
  const kind = random.pick(['always', 'always', 'always', 'version', 'version', 'absent', 'exists'] as const)
  if (kind === 'absent') return [kind, { 'if-none-match': '*' }]
  if (kind === 'exists') return [kind, { 'if-match': '*' }]
  return kind === 'always' || seen === null ? ALWAYS : [{ value: seen.value }, { 'if-match': seen.etag }]
}

function callOf(op: Op, condition: Condition, amount: number): Call {
  if (op === 'put') return { op, condition, value: amount, expiry: null }
  if (op === 'increment') return { op, condition, by: amount, expiry: null }
  if (op === 'touch') return { op, condition, expiry: null }
  return op === 'delete' ? { op, condition } : { op }
}

function answerOf(op: Op, { status, headers, body }: Response): Answer {
  if (status === 412) return { isMet: false }
  const receipt = headers['quorate-receipt'] ?? ''
  if ((status >= 300 && status !== 404) || !receipt.includes('"linearizable"'))
    throw new Error(`a ${op} was answered with ${status} (${receipt}) ${body.toString()}`)
  if (status === 404) return { isMet: true, existed: false }
  const revision = headers['quorate-revision']
  const met = { isMet: true, ...(revision !== undefined && { revision: Number(revision) }) }
  if (op === 'get') return { ...met, value: Number(body) }
  if (op === 'increment') return { ...met, value: (JSON.parse(body.toString()) as { value: number }).value }
  return { ...met, existed: op === 'delete' ? receipt.includes('superseded=1') : status !== 201 }
}
