// The mixed workload of a torture run: blind writers, single-client chains that pass their context along, clients that
// read, merge and write shared keys, idempotent writers, and readers. All of them use the audited client.

import { setTimeout as delay } from 'node:timers/promises'
import { type RunningLoad, startLoad } from '../harness/load/loop.ts'
import type { AuditedClient, Done } from './audited-client.ts'

const WRITES_PER_BLIND_KEY = 12
const WRITES_PER_CHAIN = 30
const SHARED_KEYS = 6
const WRITES_PER_SHARED_KEY = 40
const RETRIES_MAX = 60
let workloads = 0

/** A client yields between its operations. */
type Client = AsyncGenerator<void, never>

/** The short form has one client of each kind, and leaves most CPU time to the nodes and to other tests. */
export function startWorkload(client: AuditedClient, { short }: { readonly short: boolean }): RunningLoad {
  const clients = new Workload(client).clients(short ? 1 : 2)
  return startLoad(clients.length, { pauseMs: short ? 50 : 2 }, async ({ caller }) => {
    // While no node serves, requests would test nothing and take CPU time from the starting nodes.
    if (client.cluster.serving.length > 0) await clients[caller]?.next()
  })
}

class Workload {
  readonly #client: AuditedClient
  /** Makes keys unique to this workload, because its clients have no contexts for an earlier workload's writes. */
  readonly #run: number = ++workloads
  /** Recently written keys, from which the readers choose. */
  readonly #recent: string[] = []

  constructor(client: AuditedClient) {
    this.#client = client
  }

  clients(ofEachKind: number): Client[] {
    const kinds = [this.#blind, this.#chain, this.#shared, this.#idempotent, this.#reader, this.#reader]
    return kinds.flatMap((kind, place) =>
      Array.from({ length: ofEachKind }, (_, number) => kind.call(this, `${this.#run}.${place}.${number}`)),
    )
  }

  async *#blind(name: string): Client {
    const { audit } = this.#client
    for (let count = 0; ; count++) {
      const key = this.#touched(`blind-${name}-${Math.floor(count / WRITES_PER_BLIND_KEY)}`)
      await this.#client.write(audit.begin(key, 'put', new Set()), { sloppy: count % 2 === 0 })
      yield
    }
  }

  /**
   * A single client that always sends its last context must never see siblings while all its writes are acknowledged.
   */
  async *#chain(name: string): Client {
    const { audit, verdict } = this.#client
    for (let round = 0; ; round++) {
      const key = this.#touched(`chain-${name}-${round}`)
      let context: string | null = null
      let saw = new Set<string>()
      for (let i = 0; i < WRITES_PER_CHAIN; i++) {
        const isTombstone = i % 10 === 9
        const write = audit.begin(key, isTombstone ? 'delete' : 'put', saw)
        const done: Done = await this.#client.write(write, { context, sloppy: i % 3 !== 0 })
        // The write may or may not have been applied, so siblings are now possible. Move on to a new key.
        if (done.outcome !== 'acknowledged') break
        verdict.hold(done.siblings <= 1, `${key}: a chain's put saw ${done.siblings} siblings`)
        context = done.context ?? context
        saw = new Set([...saw, write.id])
        yield
        const read = await this.#client.read(key, { context, strictly: i % 2 === 0 })
        if (read === null) continue
        verdict.count('chain reads')
        const wanted = isTombstone ? '' : write.id
        verdict.hold(
          read.visible.join() === wanted,
          `${key}: a chain that had written ${wanted || 'a deletion'} reads ${read.visible.join() || 'nothing'}`,
        )
        context = read.context ?? context
      }
      yield
    }
  }

  async *#shared(name: string): Client {
    const { audit } = this.#client
    const random = this.#client.random.fork(name)
    for (let count = 0; ; count++) {
      const generation = Math.floor(count / WRITES_PER_SHARED_KEY)
      const key = this.#touched(`shared-${this.#run}-${generation}-${random.integer(0, SHARED_KEYS)}`)
      const read = await this.#client.read(key, { strictly: count % 2 === 0 })
      yield
      if (read === null || (read.visible.length > 0 && read.context === null)) continue
      const saw = audit.closure(key, read.visible)
      await this.#client.write(audit.begin(key, 'put', saw), { context: read.context, sloppy: count % 3 !== 0 })
      yield
    }
  }

  /** Retries each write on random nodes until it is acknowledged, and sends every third write once more after that. */
  async *#idempotent(name: string): Client {
    const { audit } = this.#client
    for (let count = 0; ; count++) {
      const key = this.#touched(`idem-${name}-${Math.floor(count / 6)}`)
      const write = audit.begin(key, 'put', new Set())
      for (let attempt = 0; attempt < RETRIES_MAX; attempt++) {
        const done = await this.#client.write(write, { idempotencyKey: write.id })
        if (done.outcome === 'acknowledged') break
        await delay(50)
        yield
      }
      if (count % 3 === 0) await this.#client.write(write, { idempotencyKey: write.id })
      yield
    }
  }

  async *#reader(name: string): Client {
    const random = this.#client.random.fork(name)
    for (;;) {
      if (this.#recent.length > 0) await this.#client.read(random.pick(this.#recent))
      yield
    }
  }

  #touched(key: string): string {
    if (this.#recent.at(-1) !== key) this.#recent.push(key)
    if (this.#recent.length > 200) this.#recent.shift()
    return key
  }
}
