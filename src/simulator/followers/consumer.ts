// Keeps a copy of a bucket, or of a prefix or shard of it, through its change feed. It asks for small pages through changing
// nodes, sometimes waits for changes, and sometimes stays away until its cursor has expired. Some read as a stream
// does, and now and then resume from their last event id.

import { keyHash, partitionOfHash } from '../../core/ring/key-hash.ts'
import type { ChangesOptions, ChangesOutcome } from '../../server/node/api.ts'
import { ask } from '../clients/ask.ts'
import { FollowerCopy, startOf } from '../checkers/buckets/following.ts'
import { describeOutcome } from '../reports/describe.ts'
import type { PlannedBucket } from '../plans/seed-plan.ts'
import type { Host } from '../simulated-cluster.ts'
import { wait } from '../machines/virtual-clock.ts'
import { RESTART_OF_FULL_MEMBER, tally, type World } from '../world.ts'
import { Access, TIMEOUT_MS } from './access.ts'
import { BRIEF_SECONDS_MAX } from './plan.ts'

type Selection = Pick<ChangesOptions, 'prefix' | 'shard'>
type Expired = Extract<ChangesOutcome, { type: 'cursor-expired' }>

interface Position {
  readonly cursor: string | null
  readonly eventId?: string | undefined
  /** The event id that the consumer last resumed from. */
  readonly resumedFrom?: string
  readonly copy: FollowerCopy
  /** When the consumer began, or the start of its last request whose response said that there were no more changes. */
  readonly caughtUpAt: number
  /** Whether the consumer began at `now`, and so holds only the keys that have changed since. */
  readonly isPartial: boolean
}

/** How a request ended: `more`, `caught up`, `silent` for a first page with nothing at all, or the type of a failure. */
type Ending = string

/** The time allowed for a page, in addition to its wait for changes. */
const PAGE_MS_MAX = 10 * TIMEOUT_MS
/** Once the cluster is idle, a consumer must catch up and its feed must fall silent within this time. */
const REST_MS_MAX = 20_000
/** The part of that time within which the feed must report an expiry. */
const EXPIRY_MS_MAX = 12_000
const RETRY_MS = 200
const SILENT_NODES = 3

export class Consumer {
  readonly #world: World
  readonly #bucket: PlannedBucket
  readonly #name: string
  readonly #access: Access
  readonly #selection: Selection
  readonly #isStream: boolean
  #position: Position
  /** An earlier position, to simulate a consumer that was stopped there and resumes later. */
  #saved: Position | null = null

  constructor(world: World, bucket: PlannedBucket, isWhole: boolean) {
    this.#world = world
    this.#bucket = bucket
    this.#name = `${isWhole ? 'consumer' : 'partial consumer'} of ${bucket.name}`
    this.#access = new Access(world, this.#name)
    const { random } = this.#access
    const count = random.integer(2, 4)
    this.#selection = {
      prefix: isWhole ? '' : random.pick(['', bucket.keys[0]?.[0] ?? 'a', bucket.keys[0]?.slice(0, 2) ?? 'k1']),
      shard: isWhole || random.chance(0.3) ? null : { index: random.integer(0, count), count },
    }
    this.#position = this.#beginning(!isWhole && random.chance(0.3))
    this.#isStream = random.chance(0.5)
  }

  async run(isOver: () => boolean): Promise<void> {
    const { time } = this.#world.cluster
    const access = this.#access
    const { random } = access
    await access.pause(2)
    for (let pages = 1; !isOver(); pages++) {
      const ending = await this.#poll(access.host(), random.pick([1, 2, 5, 100]), random.pick([0, 0, 300, 1500]))
      const { eventId } = this.#position
      if (eventId !== undefined && random.chance(0.2)) {
        tally(this.#world.operations, 'feed resumed from an event id')
        this.#position = { ...this.#position, cursor: eventId, resumedFrom: eventId, eventId: undefined }
      }
      if (random.chance(2 / pages)) this.#saved = this.#copied(this.#position)
      if (ending === 'more' && random.chance(0.8)) continue
      const awayMs = random.chance(0.04) ? random.integer(1000, 4000 * BRIEF_SECONDS_MAX) : 0
      for (const until = time.now + awayMs; time.now < until && !isOver();) await wait(time, RETRY_MS)
      await access.pause()
    }
  }

  /** Call once all faults have ended. */
  async judge(): Promise<void> {
    const { cluster, operations } = this.#world
    const until = cluster.time.now + REST_MS_MAX
    if (!(await this.#checkCopy(until))) return
    // Replicas may still write by themselves, for example when they sweep an atomic key.
    for (let isSilent = false; !isSilent;) {
      if (cluster.time.now > until) return this.#violate('is still sent changes of an idle bucket')
      isSilent = true
      for (const host of this.#access.random.shuffle(cluster.serving).slice(0, SILENT_NODES))
        if ((await this.#poll(host, 100, 0)) !== 'silent') isSilent = false
      if (!isSilent) await wait(cluster.time, RETRY_MS)
    }
    tally(operations, 'feed fell silent')
  }

  /**
   * Resumes from the saved position and checks the result. Call it on an idle cluster, after the tombstones since that
   * position were purged.
   */
  async judgeSaved(through: Host | undefined): Promise<void> {
    if (this.#saved === null) return
    this.#position = this.#saved
    if (through) await this.#poll(through, 100, 0)
    await this.#checkCopy(this.#world.cluster.time.now + REST_MS_MAX)
  }

  /** Catches up, and compares the copy with strict reads. Returns whether it has caught up. */
  async #checkCopy(until: number): Promise<boolean> {
    const { cluster, operations, plan } = this.#world
    const access = this.#access
    // Only anti-entropy ends a resync, and until then such a bucket may have no strict reads.
    const isResyncing = cluster.hosts.some(({ node }) => node?.components?.resync.isActive)
    if (isResyncing && this.#bucket.settings.durability === 'memory' && !plan.repairOptions.antiEntropy) return false
    if (!(await this.#catchUp(until)) || !(await this.#awaitExpiries(until))) return false
    const { copy, isPartial } = this.#position
    const stored = isPartial ? [] : access.keysOf(this.#bucket).filter((key) => this.#selects(key))
    const keys = [...new Set([...stored, ...copy.states.keys()])]
    const reads = await Promise.all(
      keys.map(async (key) => ({ key, read: await access.readStrictly(this.#bucket, key) })),
    )
    // Without anti-entropy, a failed write can rest on one replica until these very reads repair the others. Only then
    // does the feed owe it.
    const isBehind = reads.some(({ key, read }) => read && copy.differs(key, read, false))
    if (isBehind && !plan.repairOptions.antiEntropy && !(await this.#catchUp(until))) return false
    for (const { key, read } of reads) {
      if (read) tally(operations, 'feed key checked')
      if (read && copy.differs(key, read, false)) copy.reportDifference(key, read)
    }
    return true
  }

  /**
   * Polls until the feed has reported the expiries so far, and returns whether the consumer is still caught up. It runs
   * before the checker's strict reads, which would record those expiries themselves.
   */
  async #awaitExpiries(until: number): Promise<boolean> {
    const { cluster, plan } = this.#world
    // Tombstone GC finds the expired versions, and runs only together with anti-entropy.
    if (!plan.repairOptions.antiEntropy) return true
    const begunAt = cluster.time.now
    const untold = (): string[] => this.#position.copy.expiredBy(begunAt)
    while (untold().length > 0 && cluster.time.now < begunAt + EXPIRY_MS_MAX) {
      await wait(cluster.time, RETRY_MS)
      if (!(await this.#catchUp(until))) return false
    }
    for (const key of untold()) this.#position.copy.reportExpired(key)
    return true
  }

  async #catchUp(until: number): Promise<boolean> {
    const { cluster } = this.#world
    const access = this.#access
    for (let ending = ''; ending !== 'silent' && ending !== 'caught up';) {
      // A feed cannot get past a key whose value is lost. The checkers of G21 decide whether that loss was allowed.
      if (ending === 'value-lost') return false
      if (cluster.time.now > until) {
        this.#violate(`cannot catch up after all faults were cleared: ${ending}`)
        return false
      }
      if (ending !== '') await wait(cluster.time, ending === 'more' ? 10 : RETRY_MS)
      ending = await this.#poll(access.host(), access.random.pick([3, 100]), 0)
    }
    return true
  }

  async #poll(host: Host | undefined, limit: number, waitMs: number): Promise<Ending> {
    const world = this.#world
    const { cursor, eventId = null, copy, isPartial } = this.#position
    const lastEventId = this.#isStream ? eventId : undefined
    const bucket = this.#bucket.name
    const start = startOf(world, bucket, (key) => this.#selects(key))
    const outcome = await ask(world, host, waitMs + PAGE_MS_MAX, (front) =>
      front.changes({ bucket, cursor, lastEventId, ...this.#selection, limit, waitMs, timeoutMs: TIMEOUT_MS }),
    )
    const type = outcome?.type ?? 'broken'
    const what = `${this.#name} through ${host?.name} since ${start.at.toFixed(1)}`
    tally(world.operations, `feed ${type}`)
    if (outcome?.type !== 'changes') {
      world.trace(`${what}: ${type}`)
      if (type === 'bad-cursor') this.#violate('has its own cursor refused')
      if (outcome?.type === 'cursor-expired') this.#expire(outcome.cause)
      return type
    }
    const { changes, more } = outcome
    world.trace(`${what}: ${changes.length} changes${more ? ' and more' : ''}`)
    if (changes.length > limit) this.#violate(`gets ${changes.length} changes with a limit of ${limit}`)
    for (const { key, outcome: state } of changes) {
      tally(world.operations, `feed item ${state.type}`)
      world.trace(`${this.#name} has ${key}: ${describeOutcome(state)}`)
      if (!this.#selects(key)) this.#violate(`gets ${key}, which is outside ${JSON.stringify(this.#selection)}`)
      copy.take(key, state, start)
    }
    this.#position = {
      ...this.#position,
      cursor: outcome.cursor,
      eventId: outcome.eventId,
      ...(!more && { caughtUpAt: start.at }),
    }
    if (!more && !isPartial) copy.checkCaughtUp(start)
    return more ? 'more' : changes.length > 0 ? 'caught up' : 'silent'
  }

  /** Checks that a 410 has a real cause. No seed clears a followed bucket, or rolls back a member that then serves. */
  #expire(cause: Expired['cause']): void {
    const { cluster, clockStepsMs, faults, operations, violations } = this.#world
    tally(operations, `feed expired: ${cause}`)
    if (cause === 'rollback' || cause === 'cleared') this.#violate(`gets 410 with the false cause ${cause}`)
    const awayMs = cluster.time.now - this.#position.caughtUpAt
    const isEarly = awayMs + clockStepsMs <= 1000 * this.#bucket.settings.changesSeconds
    const wasFull = faults.has('filling-disks') || faults.has('full-disk') || operations.has(RESTART_OF_FULL_MEMBER)
    const isEventId = this.#position.cursor === this.#position.resumedFrom
    const mayBeLost = cause === 'unknown' && isEventId && wasFull && cluster.hosts.some(({ starts }) => starts > 1)
    if (
      violations.judges('G23 expired cursors', isEarly && mayBeLost && 'full members lost the cursor of an event id') &&
      isEarly
    )
      this.#violate(`is told that its cursor has expired ${awayMs.toFixed(0)} ms after it had caught up or begun`)
    this.#position = this.#beginning(false)
  }

  #beginning(isPartial: boolean): Position {
    const copy = new FollowerCopy(this.#world, this.#bucket.name, this.#name)
    return { cursor: isPartial ? 'now' : null, copy, caughtUpAt: this.#world.cluster.time.now, isPartial }
  }

  #copied(position: Position): Position {
    return { ...position, copy: new FollowerCopy(this.#world, this.#bucket.name, this.#name, position.copy) }
  }

  #selects(key: string): boolean {
    const { prefix, shard } = this.#selection
    if (!key.startsWith(prefix) || shard === null) return key.startsWith(prefix)
    return partitionOfHash(keyHash(this.#bucket.name, key), this.#world.plan.partitions) % shard.count === shard.index
  }

  #violate(what: string): void {
    if (this.#world.disksTrusted) this.#world.violations.add('G23', `the ${this.#name} ${what}`)
  }
}
