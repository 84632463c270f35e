// A client that takes, reads and ends snapshots. It records what it reads.

import type { SnapshotValue } from '../../../src/extensions/snapshots/model/operations.ts'
import { ANONYMOUS } from '../../../src/server/service/access-control.ts'
import type { KvService } from '../../../src/server/service/kv-service.ts'
import { ask } from '../../../src/simulator/clients/ask.ts'
import { ATOMIC_BUCKET } from '../../../src/simulator/plans/seed-plan.ts'
import { type Answer, valueOf } from '../../../src/simulator/atomic/values.ts'
import type { Interval } from '../checkers/atomic/serial-order.ts'
import type { Reading } from '../checkers/atomic/snapshot-readings.ts'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'
import { tally, type World } from '../../../src/simulator/world.ts'

/** The interval lasts from the request to the grant. */
export interface Snapshot extends Interval {
  readonly name: string
  readonly id: string
  readonly readings: Reading[]
}

export interface ReadPlan {
  readonly prefix: string
  readonly limit: number
  /** The mean pause between two pages. */
  readonly pauseMs: number
}

/** How a reading has ended. `failed` means that no page has come for too long. */
export type ReadOutcome = 'complete' | 'expired' | 'over-budget' | 'failed'

const TAKE_TIMEOUT_MS = 1000
const PAGE_TIMEOUT_MS = 400
/** A coordinator waits for a second for the answer to a resume or a release. */
const LATE_MS = 1050
const RETRY_PAUSE_MS = 150
const FAILURES_MAX = 5

export class SnapshotClient {
  readonly random: SeededRandom
  readonly #world: World
  readonly #name: string
  readonly #through: Host | undefined
  #count = 0

  /** Without `through`, each request goes to a random node. */
  constructor(world: World, name: string, through?: Host) {
    this.#through = through
    this.#world = world
    this.#name = name
    this.random = world.cluster.random.fork(`snapshot client ${name}`)
  }

  /** Resolves with null if none is granted. */
  async take(): Promise<Snapshot | null> {
    const { cluster, operations, trace } = this.#world
    const name = `${this.#name}-${this.#count++}`
    const start = cluster.time.stamp()
    const result = await this.#ask(TAKE_TIMEOUT_MS, ({ snapshots }) =>
      snapshots.take({ principal: ANONYMOUS, buckets: [ATOMIC_BUCKET], timeoutMs: TAKE_TIMEOUT_MS }),
    )
    const outcome = result?.type === 'no-snapshot' ? result.obstacle : (result?.type ?? 'broken')
    tally(operations, `snapshot take ${outcome}`)
    trace(`snapshot ${name} since ${start.toFixed(2)}: ${outcome}`)
    return result?.type === 'taken' ? { name, id: result.id, start, end: cluster.time.stamp(), readings: [] } : null
  }

  async read({ name, id, readings }: Snapshot, { prefix, limit, pauseMs }: ReadPlan): Promise<ReadOutcome> {
    const { cluster, operations, violations, trace } = this.#world
    const reading: Reading = { prefix, items: [], isComplete: false }
    readings.push(reading)
    const request = { principal: ANONYMOUS, bucket: ATOMIC_BUCKET, snapshot: id, timeoutMs: PAGE_TIMEOUT_MS }
    let cursor: string | undefined
    for (let failures = 0; failures < FAILURES_MAX;) {
      const next = { ...request, prefix, limit, cursor }
      const page = await this.#ask(PAGE_TIMEOUT_MS, (service) => service.call('list', next))
      const cause = page?.type === 'snapshot-expired' ? ` ${page.cause}` : ''
      tally(operations, `snapshot list ${page?.type ?? 'broken'}${cause}`)
      if (page?.type === 'snapshot-expired') return page.cause === 'budget' ? 'over-budget' : 'expired'
      if (page?.type === 'bad-snapshot' || page?.type === 'bad-cursor')
        violations.add('G26', `a valid read of snapshot ${name} ends with ${page.type}`)
      if (page?.type !== 'page') {
        failures++
        await wait(cluster.time, RETRY_PAUSE_MS)
        continue
      }
      const items = page.keys.map((key, at) => [key, answerOf(page.found?.[at])] as const)
      trace(`snapshot ${name} has under "${prefix}": ${JSON.stringify(items)}`)
      reading.items.push(...items)
      if (items.length > limit) violations.add('G26', `a page of snapshot ${name} has more than ${limit} keys`)
      if (!page.more) {
        reading.isComplete = true
        return 'complete'
      }
      cursor = page.cursor ?? undefined
      if (pauseMs > 0) await wait(cluster.time, this.random.exponential(pauseMs))
    }
    return 'failed'
  }

  async end({ id }: Snapshot): Promise<void> {
    const result = await this.#ask(0, ({ snapshots }) => snapshots.end({ principal: ANONYMOUS, id }))
    tally(this.#world.operations, `snapshot end ${result?.type ?? 'broken'}`)
  }

  #ask<Result>(timeoutMs: number, request: (service: KvService) => Promise<Result>): Promise<Result | null> {
    const host = this.#through ?? this.random.shuffle(this.#world.cluster.serving)[0]
    return ask(this.#world, host, timeoutMs + LATE_MS, ({ service }) => request(service))
  }
}

/** A key that is listed without its value gets one that no history explains. */
export function answerOf(found: SnapshotValue | undefined): Answer {
  const version = found?.versions[0]
  if (!version?.content || found?.revision === undefined) return { isMet: true, value: NaN }
  return {
    isMet: true,
    value: valueOf(version.content),
    hasTtl: version.expiresAtMs !== null,
    revision: found.revision,
  }
}
