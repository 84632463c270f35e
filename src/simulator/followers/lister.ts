// Lists ranges of one bucket in both directions, in small pages and through changing nodes, and turns the bucket's
// `ordered` setting on and off.

import type { Found, ListOptions, ListOutcome, NotFound } from '../../dynamo/coordinator/operations.ts'
import { expectListed, isUnchanged } from '../checkers/buckets/listing.ts'
import { checkOrder, isInRange, staysLive, type Range } from '../checkers/buckets/ordered-listing.ts'
import { ask } from '../clients/ask.ts'
import { isTrustedSince } from '../checkers/buckets/following.ts'
import { describeOutcome } from '../reports/describe.ts'
import type { PlannedBucket } from '../plans/seed-plan.ts'
import { tally, type World } from '../world.ts'
import { Access, hasOverlap, TIMEOUT_MS } from './access.ts'

/** How many keys are read before each listing, to learn which keys it must contain. */
const WITNESSES = 3
const FAILURES_MAX = 4
const PAGES_MAX = 200

export class Lister {
  readonly #world: World
  readonly #bucket: PlannedBucket
  readonly #access: Access

  constructor(world: World, bucket: PlannedBucket) {
    this.#world = world
    this.#bucket = bucket
    this.#access = new Access(world, 'lister')
  }

  async run(isOver: () => boolean): Promise<void> {
    const access = this.#access
    const { random } = access
    for (await access.pause(3); !isOver(); await access.pause(2)) {
      const keys = access.keysOf(this.#bucket)
      const range = this.#rangeAmong(keys)
      const witnesses = random.shuffle(keys.filter((key) => isInRange(key, range))).slice(0, WITNESSES)
      const ending = await this.#list(range, witnesses, false)
      if (ending === 'not-ordered') await this.#setOrdered(true)
      else if (random.chance(0.03)) await this.#setOrdered(false)
    }
  }

  /** Call once all faults have ended. The whole bucket must then be listed exactly as strict reads show it. */
  async judge(): Promise<void> {
    const order = this.#access.random.pick(['asc', 'desc'] as const)
    const keys = this.#access.keysOf(this.#bucket)
    let ending = ''
    for (let left = FAILURES_MAX; left > 0; left--) {
      ending = await this.#list({ order, prefix: '' }, keys, true)
      if (ending === 'page') return
      if (ending === 'not-ordered') await this.#setOrdered(true)
      await this.#access.pause()
    }
    this.#violate(`ends with ${ending} after all faults were cleared`)
  }

  #rangeAmong(keys: readonly string[]): Range {
    const { random } = this.#access
    const some = (chance: number): string | undefined =>
      keys.length > 0 && random.chance(chance) ? random.pick(keys) : undefined
    const prefix = Array.from(some(0.3) ?? '').slice(0, random.integer(1, 3))
    return { order: random.pick(['asc', 'desc'] as const), prefix: prefix.join(''), start: some(0.3), end: some(0.3) }
  }

  async #setOrdered(ordered: boolean): Promise<void> {
    const access = this.#access
    const outcome = await ask(this.#world, access.host(), 5000, (_front, node) =>
      node.putBucket(this.#bucket.name, { ordered }),
    )
    tally(this.#world.operations, `ordered turned ${ordered ? 'on' : 'off'} ${outcome?.type ?? 'broken'}`)
  }

  /** Returns the type of the last outcome, which is `page` if the listing is complete. */
  async #list(range: Range, witnesses: readonly string[], isAtRest: boolean): Promise<string> {
    const world = this.#world
    const access = this.#access
    const bucket = this.#bucket
    const read = (key: string): Promise<Found | NotFound | null> => access.readStrictly(bucket, key)
    const startedAt = world.cluster.time.now
    const before = await Promise.all(witnesses.map(read))
    const expected = expectListed(world, bucket.name)
    const { ending, listed, isStrict } = await this.#pages(range)
    checkOrder(world, bucket.name, range, listed)
    if (ending !== 'page' || !world.violations.judges('G22 ordered listings', !isStrict && 'not strict')) return ending
    const isMissing = (key: string): boolean =>
      isInRange(key, range) && !listed.includes(key) && isTrustedSince(world, bucket.name, key, startedAt)
    for (const { key } of expected.filter(isUnchanged))
      if (isMissing(key.key)) this.#violate(`lacks ${key.key}, which is live`)
    for (const [at, key] of witnesses.entries()) {
      const first = before[at]
      if (isAtRest && first?.type === 'not-found' && listed.includes(key) && world.disksTrusted)
        this.#violate(`has ${key}, which a strict read did not find`)
      if (listed.includes(key) || first?.type !== 'found') continue
      if (staysLive(first, await read(key)) && isMissing(key))
        this.#violate(`lacks ${key}, which strict reads before and after it show as ${describeOutcome(first)}`)
    }
    return ending
  }

  /** A page that fails is asked for again, usually through another node. */
  async #pages(range: Range): Promise<{ ending: string; listed: string[]; isStrict: boolean }> {
    const { operations, trace, cluster } = this.#world
    const access = this.#access
    const bucket = this.#bucket
    const listed: string[] = []
    const limit = access.random.pick(this.#world.plan.hasManyKeys ? [50, 100] : [1, 2, 5, 100])
    let isStrict = !bucket.settings.eviction && hasOverlap(bucket, cluster.hosts.length)
    let cursor: string | null = null
    for (let pages = 0, failures = 0; pages < PAGES_MAX; pages++) {
      const options: ListOptions = { bucket: bucket.name, ...range, limit, cursor, timeoutMs: TIMEOUT_MS }
      const host = access.host()
      const outcome: ListOutcome | null = await ask(this.#world, host, 2 * TIMEOUT_MS, (front) =>
        front.operations.list(options),
      )
      const ending = outcome?.type ?? 'broken'
      tally(operations, `ordered list ${ending}`)
      trace(`lister through ${host?.name} ${bucket.name} ${JSON.stringify(range)}: ${describeOutcome(outcome)}`)
      if (outcome?.type === 'page') {
        listed.push(...outcome.keys)
        isStrict &&= !outcome.resyncing
        cursor = outcome.cursor
        if (!outcome.more) return { ending, listed, isStrict }
      } else if (ending === 'bad-cursor') this.#violate('has its own cursor refused')
      if (ending === 'not-ordered' || (ending !== 'page' && ++failures === FAILURES_MAX))
        return { ending, listed, isStrict }
    }
    this.#violate('does not end')
    return { ending: 'too many pages', listed, isStrict }
  }

  #violate(what: string): void {
    this.#world.violations.add('G22', `an ordered listing of ${this.#bucket.name} ${what}`)
  }
}
