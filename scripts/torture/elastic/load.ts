// A constant-rate load that behaves like an application's clients. Half of the requests are reads, and half are
// overwrites with the key's last context and an Idempotency-Key. A failed request is retried on another node. Strict
// reads are checked against the ledger.
//
// A request's latency runs from its scheduled time to its final response, so it includes queueing and retries.

import { setTimeout as delay } from 'node:timers/promises'
import type { SeededRandom } from '../../../src/simulator/seeded-random.ts'
import type { Answer } from '../http-connection.ts'
import type { NodeProcess } from '../node-process.ts'
import type { Verdict } from '../verdict.ts'
import { Connections, NoAnswer } from './connections.ts'
import { Latencies } from './latencies.ts'
import type { Fate, Ledger } from './ledger.ts'

const BUCKET = 'elastic'
/**
 * A request fails if it has not succeeded by then. This is twice the longest time that a node takes to return an error.
 */
const GIVE_UP_MS = 10_000
/** How long clients avoid a node after it fails a request, provided that other nodes are left. */
const AVOIDED_MS = 500
const ROUND_MS = 50
const CONTEXT = /\r\nquorate-context: *([\w-]+)/i
const STRICT = 'guarantee="strict"'
const READ_ALL = 'Quorate-R: all\r\n'

export interface LoadDeps {
  /** The nodes that clients know about, including any that have just died or are leaving. */
  readonly nodes: () => readonly NodeProcess[]
  readonly ledger: Ledger
  readonly verdict: Verdict
  readonly random: SeededRandom
  readonly valueBytes: number
}

interface Outcome {
  /** The response, or null if the client gave up. */
  readonly answer: Answer | null
  /** Whether a failed attempt may have been applied. */
  readonly isUnsure: boolean
}

export class SteadyLoad {
  readonly latencies: Latencies = new Latencies()
  readonly #deps: LoadDeps
  readonly #connections = new Connections()
  readonly #avoidedUntil = new Map<NodeProcess, number>()
  readonly #inProgress = new Set<Promise<void>>()
  readonly #filler: string
  #timer: NodeJS.Timeout | null = null
  #turn = 0

  constructor(deps: LoadDeps) {
    this.#deps = deps
    this.#filler = 'quorate '.repeat(Math.ceil(deps.valueBytes / 8))
  }

  /** Writes every key once. */
  async fill(atOnce: number): Promise<void> {
    let next = 0
    const writer = async (): Promise<void> => {
      while (next < this.#deps.ledger.keys) await this.#write(next++)
    }
    await Promise.all(Array.from({ length: atOnce }, writer))
  }

  /** Measures the requests per second of `atOnce` closed-loop clients. */
  async fullSpeed(seconds: number, atOnce: number): Promise<number> {
    const from = performance.now()
    let count = 0
    const client = async (): Promise<void> => {
      for (; performance.now() < from + seconds * 1000; count++) await this.#one()
    }
    await Promise.all(Array.from({ length: atOnce }, client))
    return (count * 1000) / (performance.now() - from)
  }

  /** A request that is due while `inProgressMax` others are in progress is skipped. */
  begin(ratePerSecond: number, inProgressMax: number = Infinity): void {
    const from = performance.now()
    let sent = 0
    this.#timer = setInterval(() => {
      const now = performance.now()
      for (; ; sent++) {
        const due = from + (sent * 1000) / ratePerSecond
        if (due > now) break
        if (this.#inProgress.size >= inProgressMax) continue
        const request = this.#one().then(() => this.latencies.note(due, performance.now() - due))
        this.#inProgress.add(request)
        void request.finally(() => this.#inProgress.delete(request))
      }
    }, 1)
  }

  async end(): Promise<void> {
    if (this.#timer) clearInterval(this.#timer)
    await this.answered()
  }

  /** Waits for the requests now in flight, so that their latencies are recorded. */
  async answered(): Promise<void> {
    await Promise.all(this.#inProgress)
  }

  /** Reads every key from all its replicas and checks it against the ledger. */
  async check(atOnce: number): Promise<void> {
    const { ledger, verdict } = this.#deps
    let next = 0
    const reader = async (): Promise<void> => {
      while (next < ledger.keys) {
        const key = next++
        const { answer } = await this.#ask(`GET ${pathOf(key)}`, READ_ALL, null)
        const wrong = answer === null ? `key ${key} cannot be read` : ledger.judgeLast(key, this.#numberIn(key, answer))
        if (wrong !== null) verdict.violate(`final check: ${wrong}`)
      }
    }
    await Promise.all(Array.from({ length: atOnce }, reader))
  }

  [Symbol.dispose](): void {
    if (this.#timer) clearInterval(this.#timer)
    this.#connections.close()
  }

  #one(): Promise<void> {
    const { random, ledger } = this.#deps
    const key = random.integer(0, ledger.keys)
    const free = random.chance(0.5) ? ledger.free(key) : null
    return free === null ? this.#read(key) : this.#write(free)
  }

  async #read(key: number): Promise<void> {
    const { ledger, verdict } = this.#deps
    const wanted = ledger.freshNow(key)
    const { answer } = await this.#ask(`GET ${pathOf(key)}`, '', null)
    if (answer === null) return
    const isStrict = answer.head.includes(STRICT)
    verdict.count(isStrict ? 'strict reads' : 'other reads')
    const number = this.#numberIn(key, answer)
    const wrong = isStrict ? ledger.judgeStrict(key, wanted, number) : null
    if (wrong !== null) verdict.violate(`strict read: ${wrong}`)
  }

  async #write(key: number): Promise<void> {
    const { ledger, valueBytes } = this.#deps
    const { number, context } = ledger.begin(key)
    const body = Buffer.from(`${number}\n${this.#filler}`.slice(0, valueBytes), 'latin1')
    const known = context === null ? '' : `Quorate-Context: ${context}\r\n`
    const headers = `Idempotency-Key: ${number}\r\n${known}Content-Type: text/plain\r\nContent-Length: ${body.length}\r\n`
    const { answer, isUnsure } = await this.#ask(`PUT ${pathOf(key)}`, headers, body)
    const fate: Fate = answer !== null ? 'acknowledged' : isUnsure ? 'unknown' : 'failed'
    const given = answer === null ? null : (CONTEXT.exec(answer.head)?.[1] ?? null)
    ledger.end(key, number, fate, given, answer?.head.includes(STRICT) ?? false)
  }

  /** Tries one node after another until the request succeeds or the client gives up. */
  async #ask(what: string, headers: string, body: Buffer | null): Promise<Outcome> {
    const { verdict } = this.#deps
    const giveUpAt = performance.now() + GIVE_UP_MS
    const tried = new Set<NodeProcess>()
    let isUnsure = false
    let why = ''
    while (performance.now() < giveUpAt) {
      const node = this.#pick(tried)
      if (node === null) {
        tried.clear()
        await delay(ROUND_MS)
        continue
      }
      tried.add(node)
      const head = `${what} HTTP/1.1\r\nHost: ${node.host}\r\n${headers}\r\n`
      try {
        const answer = await this.#connections.ask(node.plan.clientPort, head, body, giveUpAt - performance.now())
        if (answer.status < 400 || answer.status === 404) return { answer, isUnsure }
        why = `${answer.status} ${answer.body.toString().slice(0, 300)}`
        if (answer.status < 500) break
        isUnsure ||= !answer.body.includes('"outcome":"not-applied"') && !answer.body.includes('"not-ready"')
        verdict.count(`retries after ${answer.status} ${codeIn(answer)}`)
      } catch (error) {
        if (!(error instanceof NoAnswer)) throw error
        why = error.message
        isUnsure ||= error.isSent
        verdict.count(`retries after ${error.isSent ? 'a broken connection' : 'a failure to connect'}`)
      }
      this.#avoidedUntil.set(node, performance.now() + AVOIDED_MS)
    }
    verdict.violate(`${what} failed: ${why}`)
    return { answer: null, isUnsure }
  }

  /** Picks an untried node in round-robin order, or returns null if all have been tried. */
  #pick(tried: ReadonlySet<NodeProcess>): NodeProcess | null {
    const left = this.#deps.nodes().filter((node) => !tried.has(node))
    const now = performance.now()
    const well = left.filter((node) => (this.#avoidedUntil.get(node) ?? 0) <= now)
    const candidates = well.length > 0 ? well : left
    return candidates[this.#turn++ % candidates.length] ?? null
  }

  /** The highest write number in the response, or 0 if the key was not found. */
  #numberIn(key: number, { status, body }: Answer): number {
    if (status === 404) return 0
    if (status !== 300) return numberOf(body.toString('latin1', 0, 12))
    const { ledger, verdict } = this.#deps
    const { siblings } = JSON.parse(body.toString()) as { readonly siblings: readonly { readonly text?: string }[] }
    const numbers = siblings.map(({ text = '' }) => numberOf(text))
    // Siblings are legitimate only after a write with an unknown outcome. The next write's context does not cover that
    // write, so both may survive.
    verdict.hold(ledger.isUnsure(key), `key ${key} has siblings: ${numbers.join()}`)
    return Math.max(...numbers)
  }
}

function numberOf(value: string): number {
  return Number.parseInt(value, 10)
}

function pathOf(key: number): string {
  return `/v1/kv/${BUCKET}/key-${key}`
}

function codeIn({ body }: Answer): string {
  return /"code":"([\w-]+)"/.exec(body.toString())?.[1] ?? ''
}
