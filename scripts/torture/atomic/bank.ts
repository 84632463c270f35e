// Clients that move money between accounts in transactions, and the checks of what they and the bucket's feed have seen.
//
// Each run of a transfer's function also increments a receipt key of its own. So the receipts that exist at the end say
// exactly which runs took effect and how often, and the balances must follow from them.

import { type Bucket, type Client, connect, QuorateError, UnavailableError } from '../../../src/clients/client/index.ts'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Cluster } from '../../harness/cluster.ts'
import { type RunningLoad, startLoad } from '../../harness/load/loop.ts'
import type { Verdict } from '../verdict.ts'

export const BUCKET = 'bank'
const CLIENTS = 16
const ACCOUNTS = Array.from({ length: 10 }, (_, at) => `account-${at}`)
const OPENING_BALANCE = 100
const TOTAL = ACCOUNTS.length * OPENING_BALANCE
const AUDIT_SHARE = 0.125
const RECEIPT = 'receipt-'
const NO_FUNDS = new Error('not enough funds')
const PATIENT = { timeout: '90s' }

interface Transfer {
  readonly from: string
  readonly to: string
  readonly amount: number
  outcome: 'acknowledged' | 'not-applied' | 'unknown'
}

const sum = (values: readonly (number | undefined)[]): number => values.reduce<number>((all, one = 0) => all + one, 0)

export class Bank implements AsyncDisposable {
  /** The transactions that have ended with a result. */
  answered = 0
  readonly #clients: readonly Client[]
  readonly #verdict: Verdict
  /** By receipt key. */
  readonly #transfers = new Map<string, Transfer>()
  /** The receipts that the feed or a listing has shown. */
  readonly #shown = new Set<string>()

  private constructor(clients: readonly Client[], verdict: Verdict) {
    this.#clients = clients
    this.#verdict = verdict
  }

  static async open(cluster: Cluster, verdict: Verdict): Promise<Bank> {
    await cluster.configure(BUCKET, { conflict: 'atomic', changesSeconds: 3600 })
    const urls = cluster.nodes.map(({ url }) => url)
    const bank = new Bank(await Promise.all(Array.from({ length: CLIENTS }, () => connect(urls))), verdict)
    await bank.#bucket(0).transaction((tx) => ACCOUNTS.forEach((key) => tx.set(key, OPENING_BALANCE)), PATIENT)
    return bank
  }

  #bucket(client: number): Bucket<number> {
    return (this.#clients[client] as Client).bucket<number>(BUCKET)
  }

  start(random: SeededRandom, pauseMs: number): RunningLoad {
    return startLoad(CLIENTS, { pauseMs }, async ({ caller }) => {
      const bucket = this.#bucket(caller)
      try {
        await (random.next() < AUDIT_SHARE ? this.#audit(bucket) : this.#transfer(bucket, random))
        this.answered++
      } catch (error) {
        if (error === NO_FUNDS) return this.#verdict.count('transfers without funds')
        if (!(error instanceof UnavailableError)) return this.#verdict.violate(`a transaction failed: ${String(error)}`)
        this.#verdict.count(`transactions that ended with ${error.code}, ${error.outcome}`)
      }
    })
  }

  async #audit(bucket: Bucket<number>): Promise<void> {
    const total = sum(await bucket.transaction((tx) => tx.getMany(ACCOUNTS)))
    this.#verdict.hold(total === TOTAL, `a read-only transaction saw the total ${total}`)
    this.#verdict.count('read-only transactions')
  }

  async #transfer(bucket: Bucket<number>, random: SeededRandom): Promise<void> {
    const from = random.pick(ACCOUNTS)
    const to = random.pick(ACCOUNTS.filter((key) => key !== from))
    const amount = random.integer(1, 40)
    const runs: Transfer[] = []
    const end = (outcome: Transfer['outcome']): void => {
      Object.assign(runs.at(-1) ?? {}, { outcome })
      this.#verdict.writes[outcome === 'not-applied' ? 'failed' : outcome]++
    }
    try {
      await bucket.transaction(async (tx) => {
        const [source = 0, target = 0] = await tx.getMany([from, to])
        if (source < amount) throw NO_FUNDS
        const receipt = RECEIPT + this.#transfers.size
        const transfer: Transfer = { from, to, amount, outcome: 'not-applied' }
        this.#transfers.set(receipt, transfer)
        runs.push(transfer)
        tx.set(from, source - amount)
        tx.set(to, target + amount)
        tx.increment(receipt)
      })
      end('acknowledged')
      this.#verdict.count('acknowledged transfers')
    } catch (error) {
      if (error instanceof QuorateError) end(error.outcome ?? 'unknown')
      throw error
    }
  }

  /** Follows the feed and lists the bucket, again and again. */
  observe(): RunningLoad {
    const bucket = this.#bucket(0)
    let cursor: string | null = null
    return startLoad(1, { pauseMs: 1000 }, async () => {
      try {
        for await (const page of bucket.changes({
          cursor,
          prefix: RECEIPT,
          wait: 0.1,
          signal: AbortSignal.timeout(3000),
        })) {
          for (const { key, deleted } of page.changes) if (!deleted) this.#shown.add(key)
          cursor = page.cursor
          if (!page.more) break
        }
        for await (const key of bucket.keys({ prefix: RECEIPT })) this.#shown.add(key)
      } catch (error) {
        if (!(error instanceof UnavailableError))
          this.#verdict.violate(`the feed or a listing failed: ${String(error)}`)
      }
    })
  }

  async check(): Promise<void> {
    const verdict = this.#verdict
    const bucket = this.#bucket(0)
    const expected = new Map(ACCOUNTS.map((key) => [key, OPENING_BALANCE]))
    const counts = await bucket.getMany(this.#transfers.keys(), PATIENT)
    for (const [at, [receipt, { from, to, amount, outcome }]] of [...this.#transfers].entries()) {
      const count = counts[at] ?? 0
      const allowed = { acknowledged: [1], 'not-applied': [0], unknown: [0, 1] }[outcome]
      verdict.hold(allowed.includes(count), `the transfer of ${receipt} was ${outcome}, and took effect ${count} times`)
      verdict.hold(count > 0 || !this.#shown.has(receipt), `the feed or a listing showed the uncommitted ${receipt}`)
      expected.set(from, (expected.get(from) ?? 0) - count * amount)
      expected.set(to, (expected.get(to) ?? 0) + count * amount)
    }
    const found = (await bucket.getMany(ACCOUNTS, PATIENT)).join()
    const wanted = [...expected.values()].join()
    verdict.hold(found === wanted, `the balances are ${found}, but the transfers that took effect give ${wanted}`)
    verdict.count('runs of transfers', this.#transfers.size)
    verdict.count('receipts that the feed or a listing showed', this.#shown.size)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()))
  }
}
