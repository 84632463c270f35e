// Clients that move money between many accounts, and the check of a copy of their bucket.
//
// The right total does not show that a copy is right: it may lack whole transfers. A receipt key for each transfer would,
// but the backups would grow throughout the run. So each client has one ledger key, which every transfer reads and sets to
// its own number. The harness remembers what each transfer has read there. A ledger's value therefore leads to exactly the
// transfers of that client that are in the copy, whatever their outcomes were, and every balance must follow from those.

import { type Bucket, type Client, connect, UnavailableError } from '../../../src/clients/client/index.ts'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Cluster } from '../../harness/cluster.ts'
import { type RunningLoad, startLoad } from '../../harness/load/loop.ts'
import type { Verdict } from '../verdict.ts'

export const BUCKET = 'accounts'
const CLIENTS = 16
const OPENING_BALANCE = 1000
const PATIENT = { timeout: '90s' }

/** One run of a transaction's function. Its number is its position in the list of all. */
interface Transfer {
  readonly from: string
  readonly to: string
  readonly amount: number
  /** The value that it has read in its client's ledger. */
  readonly previous: number | undefined
  /** Both in Unix milliseconds, like the time of a snapshot. */
  readonly beganAt: number
  acknowledgedAt: number | null
}

/** A copy must have the transfers that were acknowledged before `from`, and none that began after `to`. */
export interface Period {
  readonly from: number
  readonly to: number
}

export class Accounts implements AsyncDisposable {
  acknowledged = 0
  readonly #clients: readonly Client[]
  readonly #keys: readonly string[]
  readonly #verdict: Verdict
  readonly #transfers: Transfer[] = []

  private constructor(clients: readonly Client[], count: number, verdict: Verdict) {
    this.#clients = clients
    this.#keys = Array.from({ length: count }, (_, at) => `account-${at}`)
    this.#verdict = verdict
  }

  static async open(cluster: Cluster, count: number, verdict: Verdict): Promise<Accounts> {
    await cluster.configure(BUCKET, { conflict: 'atomic' })
    const urls = cluster.nodes.map(({ url }) => url)
    const clients = await Promise.all(Array.from({ length: CLIENTS }, () => connect(urls)))
    const accounts = new Accounts(clients, count, verdict)
    await accounts.#bucket(0).setMany(accounts.#openingBalances(), PATIENT)
    return accounts
  }

  #bucket(client: number): Bucket<number> {
    return (this.#clients[client] as Client).bucket<number>(BUCKET)
  }

  #openingBalances(): Map<string, number> {
    return new Map(this.#keys.map((key) => [key, OPENING_BALANCE]))
  }

  start(random: SeededRandom, pauseMs: number): RunningLoad {
    const verdict = this.#verdict
    return startLoad(CLIENTS, { pauseMs }, async ({ caller }) => {
      try {
        await this.#transfer(caller, random)
        this.acknowledged++
        verdict.writes.acknowledged++
        verdict.count('acknowledged transfers')
      } catch (error) {
        if (!(error instanceof UnavailableError)) return verdict.violate(`a transfer failed: ${String(error)}`)
        verdict.writes[error.outcome === 'not-applied' ? 'failed' : 'unknown']++
      }
    })
  }

  async #transfer(client: number, random: SeededRandom): Promise<void> {
    const from = random.pick(this.#keys)
    let to = from
    while (to === from) to = random.pick(this.#keys)
    const amount = random.integer(1, 40)
    const ledger = ledgerOf(client)
    const committed = await this.#bucket(client).transaction(async (tx) => {
      const [source = 0, target = 0, previous] = await tx.getMany([from, to, ledger])
      const transfer: Transfer = { from, to, amount, previous, beganAt: Date.now(), acknowledgedAt: null }
      tx.set(from, source - amount)
      tx.set(to, target + amount)
      tx.set(ledger, this.#transfers.length)
      this.#transfers.push(transfer)
      return transfer
    })
    committed.acknowledgedAt = Date.now()
  }

  /** Reads the bucket from any cluster, and returns a sentence for each way in which it is wrong. */
  async flawsOfCopy(url: string, { from, to }: Period): Promise<string[]> {
    const copy = await readCopy(url)
    const included = this.#transfersIn(copy)
    const expected = this.#openingBalances()
    for (const transfer of included) {
      expected.set(transfer.from, (expected.get(transfer.from) ?? 0) - transfer.amount)
      expected.set(transfer.to, (expected.get(transfer.to) ?? 0) + transfer.amount)
    }
    const total = this.#keys.reduce((sum, key) => sum + (copy.get(key) ?? 0), 0)
    const rightTotal = this.#keys.length * OPENING_BALANCE
    const wrong = this.#keys.filter((key) => copy.get(key) !== expected.get(key))
    const due = this.#transfers.filter(({ acknowledgedAt }) => acknowledgedAt !== null && acknowledgedAt < from)
    const missing = due.filter((transfer) => !included.has(transfer))
    const late = [...included].filter(({ beganAt }) => beganAt > to)

    const flaws: string[] = []
    if (total !== rightTotal) flaws.push(`its total is ${total} instead of ${rightTotal}`)
    if (wrong.length > 0) {
      const examples = wrong.slice(0, 3).map((key) => `${key} has ${copy.get(key)} instead of ${expected.get(key)}`)
      flaws.push(`${wrong.length} balances do not follow from its ledgers (${examples.join(', ')})`)
    }
    if (missing.length > 0) flaws.push(`it lacks ${missing.length} transfers that were acknowledged before it began`)
    if (late.length > 0) flaws.push(`it has ${late.length} transfers that began after its snapshot`)
    return flaws
  }

  #transfersIn(copy: ReadonlyMap<string, number | undefined>): ReadonlySet<Transfer> {
    const included = new Set<Transfer>()
    for (let client = 0; client < CLIENTS; client++) {
      let number = copy.get(ledgerOf(client))
      while (number !== undefined) {
        const transfer = this.#transfers[number]
        if (transfer === undefined) throw new Error(`${ledgerOf(client)} names ${number}, which no client has written`)
        included.add(transfer)
        number = transfer.previous
      }
    }
    return included
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()))
  }
}

function ledgerOf(client: number): string {
  return `ledger-${client}`
}

async function readCopy(url: string): Promise<ReadonlyMap<string, number | undefined>> {
  await using client = await connect(url)
  const copy = new Map<string, number | undefined>()
  for await (const { key, value } of client.bucket<number>(BUCKET).entries(PATIENT)) copy.set(key, value)
  return copy
}
