// The load of the overload scenario: reads of one set of keys and writes of new keys, in equal parts, over connections
// that each have one request in flight. Every write has a key of its own, so a listing shows which were applied.

import { setTimeout as delay } from 'node:timers/promises'
import { type Answer, HttpConnection } from '../http-connection.ts'
import { openLoop } from '../open-loop.ts'

export const WRITTEN_BUCKET = 'written'
export const READ_BUCKET = 'read'
export const READ_KEYS = 100
export const VALUE: string = 'v'.repeat(100)

const HEAD = 'HTTP/1.1\r\nHost: 127.0.0.1\r\n'
const SAMPLES_MAX = 5

export type Fate = 'served' | 'refused' | 'other'

export class Phase {
  readonly counts: Record<Fate, number> = { served: 0, refused: 0, other: 0 }
  /** The first responses that were neither a success nor a refusal that says `not-applied`. */
  readonly samples: string[] = []
  readonly #beganAtMs = performance.now()
  readonly #servedMs: number[] = []
  #endedAtMs = 0
  lastRefusalMs = 0

  record(fate: Fate, dueAtMs: number): void {
    this.#endedAtMs = performance.now()
    this.counts[fate]++
    if (fate === 'served') this.#servedMs.push(this.#endedAtMs - dueAtMs)
    else this.lastRefusalMs = this.#endedAtMs - this.#beganAtMs
  }

  perSecond(...fates: readonly Fate[]): number {
    return (1000 * fates.reduce((sum, fate) => sum + this.counts[fate], 0)) / (this.#endedAtMs - this.#beganAtMs)
  }

  toString(): string {
    const sorted = Float64Array.from(this.#servedMs).toSorted()
    const ms = (share: number): number => Math.round(sorted[Math.floor(share * sorted.length)] ?? Number.NaN)
    const [served, refused] = [this.perSecond('served'), this.perSecond('refused')].map(Math.round)
    return `${served}/s served (p50 ${ms(0.5)} ms, p99 ${ms(0.99)} ms), ${refused}/s refused`
  }
}

export class Load {
  /** The fate of each write, by its key. */
  readonly writes: Fate[] = []
  readonly #ports: readonly number[]
  readonly #connections: HttpConnection[] = []
  #sent = 0

  constructor(ports: readonly number[]) {
    this.#ports = ports
  }

  /** Opens connections to the nodes in turn. Each sends a request, because a node closes one that stays silent. */
  async connect(total: number): Promise<void> {
    const open = async (port: number): Promise<HttpConnection> => {
      const connection = await HttpConnection.open(port)
      await new Promise((resolve) => connection.send(`GET /healthz ${HEAD}\r\n`, null, resolve))
      return connection
    }
    while (this.#connections.length < total) {
      const length = Math.min(300, total - this.#connections.length)
      const ports = Array.from({ length }, (_, index) => this.#ports[index % this.#ports.length] ?? 0)
      this.#connections.push(...(await Promise.all(ports.map(open))))
    }
  }

  /** With `port`, all connections are to that node. */
  async closedLoop(connections: number, seconds: number, port?: number): Promise<Phase> {
    const phase = new Phase()
    let isOver = false
    const call = (connection: HttpConnection, end: () => void): void => {
      if (isOver || connection.broken) end()
      else this.#send(connection, phase, performance.now(), () => call(connection, end))
    }
    const chosen = this.#connections.filter((one) => one.port === (port ?? one.port)).slice(0, connections)
    const calls = chosen.map((connection) => new Promise<void>((resolve) => call(connection, resolve)))
    await delay(seconds * 1000)
    isOver = true
    await Promise.all(calls)
    return phase
  }

  async openLoop(ratePerSecond: number, seconds: number): Promise<Phase> {
    const phase = new Phase()
    const plan = { connections: this.#connections, ratePerSecond, seconds, endsOnTime: true }
    await openLoop(plan, (connection, dueAtMs, done) => this.#send(connection, phase, dueAtMs, done))
    return phase
  }

  [Symbol.dispose](): void {
    for (const connection of this.#connections) connection.close()
  }

  #send(connection: HttpConnection, phase: Phase, dueAtMs: number, done: () => void): void {
    const key = this.#sent++ % 2 === 0 ? this.writes.push('other') - 1 : null
    const request =
      key === null
        ? `GET /v1/kv/${READ_BUCKET}/${(this.#sent >> 1) % READ_KEYS} ${HEAD}\r\n`
        : `PUT /v1/kv/${WRITTEN_BUCKET}/${key} ${HEAD}Content-Length: ${VALUE.length}\r\n\r\n${VALUE}`
    connection.send(request, null, (answer) => {
      const fate = fateOf(answer)
      if (key !== null) this.writes[key] = fate
      phase.record(fate, dueAtMs)
      if (fate === 'other' && phase.samples.length < SAMPLES_MAX)
        phase.samples.push(answer instanceof Error ? answer.message : `${answer.status} ${answer.body.toString()}`)
      done()
    })
  }
}

function fateOf(answer: Answer | Error): Fate {
  if (answer instanceof Error) return 'other'
  const { status, head, body } = answer
  if (status < 300) return 'served'
  const isRefusal = (status === 429 || status === 503) && head.includes('\r\nretry-after: ')
  return isRefusal && body.includes('"outcome":"not-applied"') ? 'refused' : 'other'
}
