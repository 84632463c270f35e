// Plays one schedule, and records what its clients saw for a property to judge.
//
// The key is the shopping cart of the Dynamo paper. Each put adds a new item to the cart that its client has read, and
// sends the context of that read. So a read has seen a put exactly if one of its siblings has the put's item.

import assert from 'node:assert'
import type { Cluster, Found } from './cluster.ts'
import { Player } from './player.ts'
import { formatStep, type Request, type Schedule } from './schedule.ts'

interface Operation {
  /** Its label in the log. */
  readonly name: string
  readonly kind: Request['do']
  /** The nodes that its coordinator could reach, including itself. */
  readonly side: readonly string[]
}

export interface Put extends Operation {
  readonly item: string
  readonly value: string
  /** The values that its context covers. */
  readonly replaces: readonly string[]
  /** Null if it was not acknowledged. */
  readonly version: string | null
  /** See `Stored.guarantee`. Also null if it was not acknowledged. */
  readonly guarantee: string | null
}

export interface Cart extends Found {
  /** The items of all siblings. */
  readonly items: readonly string[]
}

export class Trial {
  readonly schedule: Schedule
  readonly cluster: Cluster
  readonly puts: Put[] = []
  /** The reads that succeeded, each with the puts that were acknowledged before it began. */
  readonly reads: (Operation & Cart & { readonly after: readonly Put[] })[] = []
  /** The increments, and the reads of an atomic bucket, each with the sum that it returned or null if it failed. */
  readonly sums: (Operation & { readonly sum: number | null })[] = []
  /** The races, each with the ETag of its condition, and the coordinators whose writes passed. */
  readonly races: (Operation & { readonly etag: string | null; readonly winners: readonly string[] })[] = []
  /** The values that the contexts of acknowledged deletes covered. */
  readonly deleted: string[] = []
  /** How many expectations were tested. A property that tests none proves nothing. */
  judged = 0
  readonly #player: Player
  readonly #log: (line: string) => void
  /** The read on which each client bases its puts. */
  readonly #carts = new Map<Request['client'], Cart>()
  #requests = 0

  constructor(schedule: Schedule, cluster: Cluster, log: (line: string) => void) {
    this.schedule = schedule
    this.cluster = cluster
    this.#player = new Player(cluster, schedule.nodes)
    this.#log = log
  }

  get acknowledged(): Put[] {
    return this.puts.filter(({ version }) => version !== null)
  }

  play(): Promise<void> {
    this.#log(`the primary replicas are ${this.cluster.primaries.join(' ')}`)
    return this.#player.play(this.schedule.steps, async (request) => {
      const side = this.#player.model.sideOf(request.through)
      const operation = { name: `#${++this.#requests}`, kind: request.do, side }
      this.#log(`${operation.name} ${formatStep(request)}: ${(await this.#send(request, operation)) ?? 'failed'}`)
    })
  }

  expect(holds: boolean, expectation: string): void {
    this.judged++
    assert(holds, `expected that ${expectation}`)
  }

  primariesIn(side: readonly string[]): number {
    return side.filter((node) => this.cluster.primaries.includes(node)).length
  }

  heal(): Promise<void> {
    return this.#player.heal()
  }

  async cutAllPower(): Promise<void> {
    await Promise.all(this.#player.model.running.map((node) => this.#player.inject({ do: 'power-cut', node })))
  }

  /** Ends all faults, and runs `check` before hinted handoff and anti-entropy have brought the replicas together. */
  async beforeRepair(check: () => Promise<void>): Promise<void> {
    const { model } = this.#player
    for (const node of model.running) await this.cluster.setRepairs(node, [])
    await this.heal()
    await check()
    for (const node of model.running) await this.cluster.setRepairs(node, this.schedule.repairs)
  }

  /** Ends all faults, and waits until no hint is left and the replicas agree. */
  async healAndRepair(): Promise<void> {
    await this.heal()
    await this.#player.until(async () => {
      for (const node of this.#player.model.nodes)
        if ((await this.cluster.hintsOn(node)) > 0) return `${node} still has hints`
      return this.#disagreement([])
    })
  }

  /** Waits until the primary replicas have the same versions, among them those of these puts. */
  expectOnAllReplicas(puts: readonly Put[]): Promise<void> {
    this.judged += puts.length
    return this.#player.until(() => this.#disagreement(puts))
  }

  /** Runs `check` while other keys of the partition are written and expire. It begins once the first may be purged. */
  async duringExpiry(check: () => Promise<void>): Promise<void> {
    const writeOne = async (): Promise<void> => {
      this.expect(await this.cluster.putNeighbour('node-0', 100), 'a put of another key succeeds')
      await this.cluster.sleep(100)
    }
    for (let i = 0; i < 30; i++) await writeOne()
    const checked = check()
    const progress = { isOver: false }
    void Promise.allSettled([checked]).then(() => (progress.isOver = true))
    while (!progress.isOver) await writeOne()
    await checked
  }

  /** Reads with R=N, which needs a healed cluster. */
  async readAll(): Promise<Cart> {
    const found = await this.cluster.get('node-0', 'all')
    assert(found, 'a read of the healed cluster failed')
    this.#log(`a read of all replicas: ${formatValues(found)}`)
    return cartOf(found)
  }

  async #disagreement(puts: readonly Put[]): Promise<string | null> {
    const { primaries } = this.cluster
    const copies = await Promise.all(primaries.map((node) => this.cluster.versionsOn(node)))
    if (new Set(copies.map(String)).size > 1)
      return `the replicas differ: ${primaries.map((node, at) => `${node} has [${copies[at]?.join(' ')}]`).join(', ')}`
    const lost = puts.find(({ version }) => !copies.flat().some((held) => held === version))
    return lost ? `no replica has ${lost.name}` : null
  }

  /** Resolves with the response in words, or with null if the request failed. */
  async #send({ do: kind, client, through }: Request, operation: Operation): Promise<string | null> {
    switch (kind) {
      case 'get': {
        const after = this.acknowledged
        const found = await this.cluster.get(through)
        if (this.schedule.conflict === 'atomic')
          this.sums.push({ ...operation, sum: found && Number(found.values[0] ?? 0) })
        if (!found) return null
        const cart = cartOf(found)
        this.reads.push({ ...operation, ...cart, after })
        if (client === 'careful' || (client === 'stale' && !this.#carts.has(client))) this.#carts.set(client, cart)
        return formatValues(found)
      }
      case 'put': {
        const { items = [], values = [], context } = this.#carts.get(client) ?? {}
        const item = operation.name
        const value = [...items, item].join(' ')
        const stored = await this.cluster.put(through, value, context, this.schedule.ttlMs)
        const { version = null, guarantee = null } = stored ?? {}
        this.puts.push({ ...operation, item, value, replaces: values, version, guarantee })
        return version && `stored [${value}] as ${version}`
      }
      case 'delete': {
        const found = await this.cluster.get(through)
        if (!found || !(await this.cluster.delete(through, found.context))) return null
        this.deleted.push(...found.values)
        return `deleted ${formatValues(found)}`
      }
      case 'race': {
        const found = await this.cluster.get(through)
        if (!found) return null
        const { running } = this.#player.model
        const passed = await Promise.all(running.map((node) => this.cluster.putIf(node, operation.name, found.etag)))
        const winners = running.filter((_, at) => passed[at])
        this.races.push({ ...operation, etag: found.etag, winners })
        return `passed through ${winners.join(' and ') || 'no node'}`
      }
      case 'increment': {
        const sum = await this.cluster.increment(through)
        this.sums.push({ ...operation, sum })
        return sum === null ? null : `the sum is ${sum}`
      }
      default:
        throw new RangeError(`only the simulator's own clients can send a ${kind}`)
    }
  }
}

function cartOf(found: Found): Cart {
  return { ...found, items: [...new Set(found.values.flatMap((value) => value.split(' ')))] }
}

function formatValues({ values }: Found): string {
  return values.map((value) => `[${value}]`).join(' ') || 'nothing'
}
