// A client of the workload of transactions. It sends lists of operations, programs that do the same, and listings, and
// records them in their group's history.

import type {
  KeyOperation,
  TransactionProgram,
  TransactOutcome,
} from '../../../src/extensions/atomic/model/operations.ts'
import { applyStep, type Cell, GET } from '../../../src/extensions/key-commands/model/steps.ts'
import { ask } from '../../../src/simulator/clients/ask.ts'
import { ATOMIC_BUCKET } from '../../../src/simulator/plans/seed-plan.ts'
import { answerOf, type AtomicClient, type Attempted, type ExpiryOf, type Request } from '../atomic/client.ts'
import type { AtomicKey } from '../atomic/commands.ts'
import { TTLS_MS } from '../atomic/plan.ts'
import { type Answer, answerOfStep, contentOf, valueOf } from '../../../src/simulator/atomic/values.ts'
import type { Condition, Step } from '../checkers/atomic/linearizability.ts'
import { asSent, type Sent } from '../checkers/atomic/snapshots.ts'
import type { Part } from '../checkers/atomic/strict-serializability.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'
import { tally, type World } from '../../../src/simulator/world.ts'
import type { Group } from './group.ts'

type Op = KeyOperation['op']
type Form = 'program' | 'operations' | 'idempotent'

interface Planned extends Pick<KeyOperation, 'op' | 'precondition'> {
  readonly key: AtomicKey
  readonly condition: Condition
  readonly amount: number
  readonly ttlMs: number | null
}

/** The answers end with that of the operation that failed, if one did. */
interface Verdict {
  readonly outcome: 'committed' | 'aborted'
  readonly answers: readonly Answer[]
}

const OPS: readonly Op[] = [
  'get',
  'get',
  'get',
  'check',
  'put',
  'put',
  'put',
  'increment',
  'increment',
  'increment',
  'delete',
  'delete',
  'touch',
]
const TIMEOUT_MS = 400
const VALUE_BYTES_MAX = 1 << 20

export class TransactionClient {
  readonly #world: World
  readonly #client: AtomicClient

  constructor(world: World, client: AtomicClient) {
    this.#world = world
    this.#client = client
  }

  /** Runs a random transaction, and resolves with the greatest of its keys. */
  async transact(group: Group): Promise<AtomicKey> {
    const { random } = this.#client
    const keys = random.shuffle(group.keys).slice(0, random.pick([1, 2, 2, 2, 3, 3]))
    if (random.chance(0.2)) keys.push(random.pick(keys))
    const isReadOnly = random.chance(0.25)
    const planned = keys.map((key) => {
      const op = isReadOnly ? 'get' : random.pick(OPS)
      const hasCondition = op === 'check' || (op !== 'get' && random.chance(0.3))
      return {
        ...this.#plain(key, op),
        ttlMs: random.pick(TTLS_MS),
        ...(hasCondition && this.#client.conditionOn(key)),
      }
    })
    const checked = random.chance(0.25) ? group.keys.filter((key) => keys.includes(key)) : []
    await this.#run(
      group,
      [...checked.flatMap((key) => this.#checkOfSeen(key)), ...planned],
      random.pick(['program', 'operations', 'operations', 'idempotent', 'idempotent'] as const),
    )
    return group.keys.findLast((key) => keys.includes(key)) as AtomicKey
  }

  /** Runs one operation on every key of the group. Resolves with whether that was answered. */
  onEveryKey(group: Group, op: Op, timeoutMs: number, form: Form = 'idempotent'): Promise<boolean> {
    return this.onKeys(group, group.keys, op, timeoutMs, form)
  }

  onKeys(
    group: Group,
    keys: readonly AtomicKey[],
    op: Op,
    timeoutMs: number,
    form: Form = 'idempotent',
  ): Promise<boolean> {
    return this.#run(
      group,
      keys.map((key) => this.#plain(key, op)),
      form,
      timeoutMs,
    )
  }

  /** A listing is no snapshot, so each key counts as read by itself, at some time during the request. */
  async list({ prefix, keys, transactions }: Group): Promise<void> {
    const { cluster, operations, trace } = this.#world
    const start = cluster.time.stamp()
    const [host] = this.#client.random.shuffle(cluster.serving)
    const page = await ask(this.#world, host, 2 * TIMEOUT_MS, (front) =>
      front.operations.list({ bucket: ATOMIC_BUCKET, prefix, limit: 100, cursor: null, timeoutMs: TIMEOUT_MS }),
    )
    tally(operations, `atomic list ${page?.type ?? 'broken'}`)
    if (page?.type !== 'page' || page.more || page.resyncing) return
    trace(`list ${prefix} since ${start.toFixed(2)} through ${host?.name}: ${page.keys.join()}`)
    for (const { name: key } of keys) {
      const parts = [{ key, call: { op: 'get' }, answer: { isMet: true, existed: page.keys.includes(key) } }] as const
      transactions.push(asSent({ parts, start, end: cluster.time.stamp(), outcome: 'observed' }))
    }
  }

  /** Quorate's client begins a transaction with such checks, in the order of the keys. */
  #checkOfSeen(key: AtomicKey): Planned[] {
    if (key.seen === null) return []
    const { value, etag } = key.seen
    return [{ ...this.#plain(key, 'check'), condition: { value }, precondition: { type: 'match', etags: [etag] } }]
  }

  #plain(key: AtomicKey, op: Op): Planned {
    return { key, op, condition: 'always', amount: this.#client.random.integer(1, 2 ** 31), ttlMs: null }
  }

  async #run(group: Group, planned: readonly Planned[], form: Form, timeoutMs?: number): Promise<boolean> {
    const keys = group.keys.filter((key) => planned.some((one) => one.key === key))
    const anchor = keys[0] as AtomicKey
    const common = { keys: keys.map(({ name }) => name), valueBytesMax: VALUE_BYTES_MAX }
    let computed: Verdict | undefined
    const body =
      form === 'program'
        ? { ops: [], program: this.#programOf(planned, (verdict) => (computed = verdict)) }
        : { ops: planned.map(operationOf) }
    const isIdempotent = form === 'idempotent' && anchor.remembers
    const request: Request<TransactOutcome, Verdict> = {
      kind: form === 'program' ? 'transaction program' : 'transaction',
      detail: JSON.stringify(planned.map((one) => [one.key.name, stepOf(one, () => null), one.ttlMs])),
      timeoutMs,
      isIdempotent,
      isTransaction: true,
      // A retry of a transaction that only reads runs again, so its copy would prove nothing.
      isDuplicated: isIdempotent && planned.some(({ op }) => op !== 'get' && op !== 'check'),
      send: (coordinator, options) => coordinator.transact({ ...options, ...common, ...body }),
      answerOf: (outcome) => (outcome.type === 'committed' && computed) || verdictOf(outcome, planned),
    }
    const attempted = await this.#client.attempt(anchor, () => this.#world.cluster.serving, request)
    group.transactions.push(sentOf(planned, attempted))
    return typeof attempted.answer !== 'string'
  }

  /** The program reports the verdict of each run. Like a script, it sometimes takes a while. */
  #programOf(planned: readonly Planned[], report: (verdict: Verdict) => void): TransactionProgram {
    const delayMs = this.#client.random.pick([0, 0, 5, 40])
    return async (before, nowMs) => {
      if (delayMs > 0) await wait(this.#world.cluster.time, delayMs)
      const cells = new Map(before)
      const answers: Answer[] = []
      for (const { key, op, condition, amount, ttlMs } of planned) {
        const cell = cells.get(key.name) as Cell
        const value = cell.value && valueOf(cell.value.content)
        const isMet =
          typeof condition === 'object'
            ? 'value' in condition && condition.value === value
            : condition === 'always' || (condition === 'exists') === (value !== null)
        const step = { ...GET, op: op === 'check' ? 'get' : op, content: contentOf(amount), by: BigInt(amount), ttlMs }
        const applied = applyStep(cell, step, nowMs)
        answers.push(isMet ? answerOfStep(step, applied.result) : { isMet, existed: value !== null })
        if (!isMet || (op === 'touch' && value === null)) {
          report({ outcome: 'aborted', answers })
          return before
        }
        cells.set(key.name, applied.cell)
      }
      report({ outcome: 'committed', answers })
      return cells
    }
  }
}

function sentOf(planned: readonly Planned[], { start, end, answer, expiryOf }: Attempted<Verdict>): Sent {
  const intent = planned.map((one) => ({ key: one.key.name, call: stepOf(one, expiryOf), answer: successOf(one) }))
  if (answer === 'not-applied') return { start, end, intent, result: null }
  if (answer === 'unknown') return asSent({ parts: intent, start, end, outcome: 'unknown' })
  const parts = answer.answers.map((one, at) => ({ ...(intent[at] as Part), answer: one }))
  return { start, end, intent, result: { parts, start, end, outcome: answer.outcome } }
}

function operationOf({ key, op, precondition, amount, ttlMs }: Planned): KeyOperation {
  const common = { op, key: key.name, precondition }
  if (op === 'put') return { ...common, content: contentOf(amount), ttlMs }
  if (op === 'increment') return { ...common, by: BigInt(amount), ttlMs }
  return op === 'touch' ? { ...common, ttlMs } : common
}

function stepOf({ op, condition, amount, ttlMs }: Planned, expiryOf: ExpiryOf): Step {
  const expiry = expiryOf(ttlMs)
  if (op === 'put') return { op, condition, value: amount, expiry }
  if (op === 'increment') return { op, condition, by: amount, expiry }
  return op === 'touch' ? { op, condition, expiry } : { op: op === 'check' ? 'get' : op, condition }
}

/** All that is known of an operation that did not fail. */
function successOf({ op }: Planned): Answer {
  return op === 'touch' ? { isMet: true, existed: true } : { isMet: true }
}

/** Also notes the ETags, for later conditions. */
function verdictOf(outcome: TransactOutcome, planned: readonly Planned[]): Verdict | 'unknown' | 'not-applied' {
  if (outcome.type === 'transaction-too-large') throw new Error(`a transaction ended with ${outcome.type}`)
  if (outcome.type === 'aborted') {
    const failure = answerOf(outcome.failure) as Answer
    const last = outcome.isReplayed && !failure.isMet ? { isMet: false } : failure
    return { outcome: 'aborted', answers: [...planned.slice(0, outcome.index).map(successOf), last] }
  }
  if (outcome.type !== 'committed') return answerOf(outcome) as 'unknown' | 'not-applied'
  const answers = planned.map((one, at) => {
    const result = outcome.results?.[at]
    if (result === undefined) return successOf(one)
    const answer = answerOf(result) as Answer
    const value = result.type === 'stored' ? one.amount : answer.value
    if (value !== undefined && 'etag' in result && result.etag) one.key.seen = { etag: result.etag, value }
    return 'revision' in result && result.revision !== undefined ? { ...answer, revision: result.revision } : answer
  })
  return { outcome: 'committed', answers }
}
