// The workload: clients that put, get, delete, touch, use leases, retry, list and send pipelines, one operation at a time,
// each with its own context strategy. Every operation draws from its own random stream, so the shrinker can remove one
// without changing the others.

import type { Content } from '../../core/causality/version.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { hash64, hexOf } from '../../core/hash64.ts'
import type { Level } from '../../core/membership/bucket-settings.ts'
import type { KeyOptions, Precondition, PutOptions } from '../../dynamo/coordinator/operations.ts'
import { numberedKeyOf } from '../../dynamo/coordinator/at-most-once/idempotency.ts'
import { checkLeaseWrite } from '../checkers/caches/leases.ts'
import { type KeyHistory, WriteRecord } from '../evidence/history.ts'
import type { Observation } from '../evidence/observation.ts'
import { SeededRandom } from '../machines/seeded-random.ts'
import { type ContextStrategy, losesDisks, type PlannedBucket } from '../plans/seed-plan.ts'
import type { Host } from '../simulated-cluster.ts'
import { valueFor } from './values.ts'
import { wait } from '../machines/virtual-clock.ts'
import { type Load, nameOfOperation, tally, type World } from '../world.ts'
import { Memory } from './memory.ts'
import { type PutRequest, Requests } from './requests.ts'

export class Client {
  readonly name: string
  readonly #world: World
  readonly #index: number
  /** The random stream of the current operation. */
  #random: SeededRandom
  readonly #strategy: ContextStrategy
  readonly #memory: Memory
  readonly #requests: Requests
  /** Puts with idempotency keys, which may be retried. */
  readonly #repeatable: PutRequest[] = []
  /** By bucket, the standby epoch with which a mirror writes. */
  readonly #standbyEpochs = new Map<string, number>()
  #preferredCoordinator: Host
  #sequence = 0
  /** Reads made by `#crowd`. They do not count as operations, or they would end a run before it has done much else. */
  #crowdReads = 0

  constructor(world: World, observation: Observation, index: number, strategy: ContextStrategy) {
    this.name = `c${index}`
    this.#world = world
    this.#strategy = strategy
    this.#index = index
    this.#random = world.cluster.random.fork(`client ${index}`)
    this.#memory = new Memory(strategy)
    this.#requests = new Requests(this.name, world, observation, this.#memory)
    this.#preferredCoordinator = this.#random.pick(world.cluster.hosts)
  }

  /** Pipelines and mirrors do not count towards the length of a run, so that they make no other operation rarer. */
  get operations(): number {
    return this.#strategy === 'pipeline' || this.#strategy === 'mirror' ? 0 : this.#requests.count - this.#crowdReads
  }

  async run(until: () => boolean): Promise<void> {
    const { cluster, plan, leftOut, begun } = this.#world
    for (let number = 0; !until(); number++) {
      this.#random = cluster.random.fork(`client ${this.#index} operation ${number}`)
      await wait(cluster.time, this.#random.exponential(plan.meanThinkMs) * (this.#world.load?.pace ?? 1))
      if (until()) return
      const name = nameOfOperation(this.name, number)
      if (leftOut.operations.has(name)) continue
      begun.operations.add(name)
      await this.#one()
    }
  }

  /** Performs one operation for a scripted scenario. Without a `coordinator`, the client chooses one. */
  async perform(
    kind: 'put' | 'get' | 'delete' | 'burst' | 'retry',
    bucket: PlannedBucket,
    key: string,
    coordinator?: Host,
  ): Promise<void> {
    switch (kind) {
      case 'put':
        return this.#put(bucket, key, coordinator)
      case 'get':
        return this.#get(bucket, key, coordinator)
      case 'delete':
        return this.#delete(bucket, key, coordinator)
      case 'burst':
        return this.#burst(bucket, key, coordinator)
      case 'retry':
        return this.#retry(coordinator)
    }
  }

  /** Call once the cluster has converged, and so has purged most expired values. */
  async retryExpired(): Promise<void> {
    for (const request of this.#expired) await this.#resend(request, true)
  }

  async #one(): Promise<void> {
    if (this.#strategy === 'pipeline') return this.#pipeline()
    if (this.#strategy === 'mirror') return this.#mirror()
    const choice = this.#random.next()
    const { bucket, key } = this.#choose()
    if (this.#world.load?.isReading) return this.#get(bucket, key)
    if (this.#world.load?.isBlind && this.#random.chance(0.8)) return this.#putBlindly(bucket, key)
    const { sides, hot } = this.#world.load ?? {}
    if (sides && hot?.key === key && this.#random.chance(0.7)) return this.#acrossSplit(bucket, key, sides)
    if (this.#mayCorrect(bucket) && this.#random.chance(CORRECTION_RATE)) return this.#correct(bucket, key)
    if (choice < 0.38) return this.#put(bucket, key)
    if (choice < 0.48 && bucket.settings.conflict === 'lww') return this.#touch(bucket, key)
    if (choice < 0.62 && bucket.settings.eviction) return this.#lease(bucket, key)
    if (choice >= 0.71 && choice < 0.74) return this.#crowd(bucket, key)
    if (choice < 0.74) return this.#get(bucket, key)
    if (choice < 0.83) return this.#delete(bucket, key)
    if (choice < 0.88) return this.#burst(bucket, key)
    if (choice < 0.94) return this.#retry()
    if (choice < 0.975) return this.#conditional(bucket, key)
    return this.#list(bucket)
  }

  #choose(): { bucket: PlannedBucket; key: string } {
    const { buckets, skew } = this.#world.plan
    const first = buckets[0] as PlannedBucket
    if (this.#strategy === 'session' && this.#random.chance(0.6)) return { bucket: first, key: `own-${this.name}` }
    const { hot } = this.#world.load ?? {}
    const hotBucket = buckets.find(({ name }) => name === hot?.bucket)
    if (hot && hotBucket && this.#random.chance(0.8)) return { bucket: hotBucket, key: hot.key }
    const bucket = this.#random.pick(buckets)
    const weights = bucket.keys.map((_, i) => (i + 1) ** -skew)
    let at = this.#random.next() * weights.reduce((sum, weight) => sum + weight, 0)
    const index = weights.findIndex((weight) => (at -= weight) < 0)
    return { bucket, key: bucket.keys[Math.max(0, index)] as string }
  }

  /** Usually keeps the same coordinator, and switches if that node is not serving. */
  #coordinator(): Host | null {
    const { cluster, load } = this.#world
    if (load?.through?.serving) return load.through
    if (!this.#preferredCoordinator.serving || this.#random.chance(0.25))
      this.#preferredCoordinator = this.#random.pick(cluster.hosts)
    return this.#preferredCoordinator.serving ? this.#preferredCoordinator : (cluster.serving[0] ?? null)
  }

  // ── operations ───────────────────────────────────────────────────────────────────────────────────────────────────

  async #put(bucket: PlannedBucket, name: string, coordinator?: Host): Promise<void> {
    const key = this.#world.history.of(bucket.name, name)
    const context = this.#memory.contextToWriteOn(key, this.#random)
    const ttlMs = this.#lifetimeMs(0.12)
    const representation = this.#random.chance(0.08)
    const request = this.#newPut(key, {
      ...(context && { context }),
      ...(ttlMs !== undefined && { ttlMs }),
      ...(representation && { returnRepresentation: true }),
    })
    const isWatched = this.#random.chance(WATCHED_RATE)
    await Promise.all([this.#send(request, coordinator), isWatched && this.#watch(key)])
  }

  /** Reads while a write is in progress. Whatever this read shows, later strict reads must show too. */
  async #watch(key: KeyHistory): Promise<void> {
    await wait(this.#world.cluster.time, this.#random.exponential(5))
    const [first] = this.#random.shuffle(this.#world.cluster.serving)
    if (!first || key.quiet) return
    await this.#requests.get(key, { ...this.#options(key), r: 'quorum' }, first)
    await this.#witness(key, first)
  }

  /** Repeats a read at once through other coordinators. */
  async #witness(key: KeyHistory, after: Host): Promise<void> {
    const others = this.#world.cluster.serving.filter((host) => host !== after)
    const through = this.#random.shuffle(others).slice(0, 3)
    await Promise.all(through.map((host) => this.#requests.get(key, { ...this.#options(key), r: 'quorum' }, host)))
  }

  /**
   * A write that may reach only one side of a split. If a strict read on that side shows it, strict reads on the other
   * must too.
   */
  async #acrossSplit(bucket: PlannedBucket, name: string, [near, far]: NonNullable<Load['sides']>): Promise<void> {
    const { cluster, history } = this.#world
    const key = history.of(bucket.name, name)
    const [writer, reader] = [near, far].map((side) => cluster.host(this.#random.pick(side))) as [Host, Host]
    const read = async (host: Host): Promise<void> => {
      if (host.serving) await this.#requests.get(key, { ...this.#options(key), r: 'quorum', timeoutMs: 400 }, host)
    }
    if (writer.serving) await this.#send(this.#newPut(key, { timeoutMs: 120 }), writer)
    await read(writer)
    await read(reader)
  }

  async #putBlindly(bucket: PlannedBucket, name: string): Promise<void> {
    await this.#send(this.#newPut(this.#world.history.of(bucket.name, name), {}))
  }

  /**
   * Returns a TTL with probability `chance`: long enough for reads to see the value, and short enough to expire during
   * the run.
   */
  #lifetimeMs(chance: number): number | undefined {
    return this.#random.chance(chance) ? this.#random.integer(150, 4000) : undefined
  }

  #newPut(key: KeyHistory, given: Partial<PutOptions>, shared?: KeyOptions): PutRequest {
    const { cluster, plan } = this.#world
    const id = `${this.name}-${++this.#sequence}`
    const context = given.context === 'latest' || given.precondition ? null : given.context
    const write = new WriteRecord({
      id,
      kind: 'put',
      startedAt: cluster.time.now,
      ttlMs: given.ttlMs ?? null,
      context: context === null ? null : (context?.seen ?? EMPTY),
      hasToken: given.idempotencyKey !== undefined,
    })
    write.isLeaseWrite = given.lease !== undefined
    write.hasMeta = !shared?.ignoresContext
    key.note(write)
    const { valueBytes } = this.#world.load ?? {}
    const isHuge = valueBytes !== undefined && this.#random.chance(HUGE_RATE)
    const claim = { bucket: key.bucket, key: key.key, writeId: id }
    const bytes = valueFor(claim, this.#random.integer(0, isHuge ? valueBytes : plan.valueBytesMax))
    const content: Content = { contentType: 'text/plain', meta: write.hasMeta ? [['write', id]] : [], bytes }
    return { key, write, options: { ...(shared ?? this.#options(key)), key: key.key, ...given, content } }
  }

  async #send(request: PutRequest, through: Host | null = this.#coordinator()): Promise<void> {
    if (through && !request.key.quiet) await this.#requests.put(request, through)
  }

  async #get(bucket: PlannedBucket, name: string, coordinator?: Host): Promise<void> {
    // Favor keys with retryable writes, because reads before and after a retry are the most revealing.
    const repeated = this.#repeatable.length > 0 && this.#random.chance(0.12)
    const key = repeated ? this.#random.pick(this.#repeatable).key : this.#world.history.of(bucket.name, name)
    const carries = this.#strategy === 'session' || this.#random.chance(0.25)
    const context = carries ? this.#memory.of(key).context : null
    const through = coordinator ?? this.#coordinator()
    if (!through || key.quiet) return
    await this.#requests.get(key, { ...this.#options(key), ...(context && { context }) }, through)
    if (this.#random.chance(WITNESS_RATE) && !key.quiet) await this.#witness(key, through)
  }

  /**
   * Many overlapping reads of one key through one coordinator, which coalesces or caches them, while the key is written.
   * More reads follow the write's response at once, when a fan-out that missed the write may still be in flight.
   */
  async #crowd(bucket: PlannedBucket, name: string): Promise<void> {
    const { cluster, history } = this.#world
    const random = this.#random
    const key = history.of(bucket.name, name)
    const through = this.#coordinator()
    if (!through) return
    const r = key.settings.localCacheMs > 0 && random.chance(0.6) ? 1 : 'quorum'
    const read = async (afterMs: number): Promise<void> => {
      const context = random.chance(0.25) ? this.#memory.of(key).context : null
      const timeoutMs = random.chance(0.8) ? 1000 : random.pick([120, 2500])
      const options = { bucket: key.bucket, key: key.key, r, timeoutMs, explain: random.chance(0.1) } as const
      await wait(cluster.time, afterMs)
      if (key.quiet || !through.serving) return
      this.#crowdReads++
      await this.#requests.get(key, { ...options, ...(context && { context }) }, through)
    }
    const write = async (): Promise<void> => {
      await wait(cluster.time, random.exponential(4))
      await (random.chance(0.8) ? this.#put(bucket, name) : this.#delete(bucket, name))
      await Promise.all([read(0), read(0), r === 1 && read(random.exponential(60))])
    }
    const reads = Array.from({ length: r === 1 ? 20 : 10 }, () => read(random.exponential(8)))
    tally(this.#world.operations, 'crowd of reads')
    await Promise.all([...reads, write()])
  }

  /**
   * Sends requests on several keys in one batch. The keys have different replicas, so different faults affect them.
   * They are then read through other nodes, whose own replicas may be behind.
   */
  async #pipeline(): Promise<void> {
    const { cluster, history, plan } = this.#world
    const random = this.#random
    const ofItems = plan.buckets.filter(({ settings }) => settings.conflict === 'lww')
    const bucket = random.pick(ofItems.length > 0 && random.chance(0.6) ? ofItems : plan.buckets)
    // The names differ between seeds, and so do their replicas.
    const own = Array.from({ length: PIPELINED_KEYS }, (_, at) => `p${plan.seed}-${at}`)
    const names = random.shuffle([...bucket.keys, ...own]).slice(0, random.integer(2, 7))
    const keys = names.map((name) => history.of(bucket.name, name))
    const ignoresContext = bucket.settings.conflict === 'lww'
    const send = async (key: KeyHistory, shared: KeyOptions, host: Host, writeRate: number): Promise<unknown> => {
      const options = { ...shared, key: key.key }
      if (key.quiet) return
      // Frequent writes to the other clients' keys would overwrite the evidence that the checkers need.
      if (!random.chance(own.includes(key.key) ? writeRate : writeRate / 8))
        return this.#requests.get(key, options, host)
      if (random.chance(0.1)) return this.#requests.delete(key, options, host)
      const context = ignoresContext ? null : this.#memory.of(key).context
      const ttlMs = this.#lifetimeMs(0.2)
      const given = { ...(context && { context }), ...(ttlMs !== undefined && { ttlMs }) }
      return this.#requests.put(this.#newPut(key, given, shared), host)
    }
    // With long timeouts, the client would spend most of a fault waiting for one pipeline.
    const timeoutMs = random.pick([120, 120, 120, 400, 1000])
    const sendAll = (host: Host, writeRate: number): Promise<unknown> => {
      // One faulty node then fails exactly the keys that it is a primary for.
      const needsAll = random.chance(0.25) && ({ r: 'all', w: 'all', sloppy: false } as const)
      const shared = { ...this.#options(keys[0] as KeyHistory), ...needsAll, timeoutMs }
      return Promise.all(
        keys.map((key) => send(key, ignoresContext ? { ...shared, ignoresContext } : shared, host, writeRate)),
      )
    }
    const [writer] = random.shuffle(cluster.serving)
    if (writer) await sendAll(writer, this.#world.load?.isReading ? 0 : random.pick([0.5, 1, 1]))
    const readers = random.shuffle(cluster.serving.filter((host) => host !== writer)).slice(0, 3)
    await Promise.all(readers.map((host) => sendAll(host, 0)))
    await wait(cluster.time, random.exponential(plan.meanThinkMs))
  }

  /** Writes to a bucket that some node has shown as a standby. It goes on for a while after the bucket is promoted. */
  async #mirror(): Promise<void> {
    const { history, plan, load } = this.#world
    const random = this.#random
    const asked = this.#coordinator()?.node
    if (!asked || load?.isReading) return
    for (const { name } of plan.buckets) {
      const isStale = this.#standbyEpochs.has(name) && !random.chance(MIRROR_REFRESH_RATE)
      if (isStale) continue
      if (asked.getBucket(name).settings.standby) this.#standbyEpochs.set(name, asked.standbyEpochOf(name))
      else this.#standbyEpochs.delete(name)
    }
    const [bucket] = random.shuffle(plan.buckets.filter(({ name }) => this.#standbyEpochs.has(name)))
    const through = this.#coordinator()
    if (!bucket || !through) return
    const key = history.of(bucket.name, random.pick(bucket.keys))
    if (key.quiet) return
    const mirrorEpoch = this.#standbyEpochs.get(bucket.name) as number
    const given = { mirrorEpoch, context: 'latest', r: 'quorum', w: 'quorum', sloppy: false } as const
    if (random.chance(0.2)) await this.#requests.delete(key, { ...this.#options(key), ...given }, through)
    else await this.#send(this.#newPut(key, given), through)
  }

  async #delete(bucket: PlannedBucket, name: string, coordinator?: Host): Promise<void> {
    const key = this.#world.history.of(bucket.name, name)
    const through = coordinator ?? this.#coordinator()
    if (!through || key.quiet) return
    const context = this.#memory.contextToWriteOn(key, this.#random)
    await this.#requests.delete(key, { ...this.#options(key), ...(context && { context }) }, through)
  }

  /** A touch, alone or in a race with a PUT, a DELETE or the value's expiry, and then reads of the result. */
  async #touch(bucket: PlannedBucket, name: string): Promise<void> {
    const { cluster, history } = this.#world
    const random = this.#random
    const rival = random.pick(['nothing', 'put', 'delete', 'expiry'] as const)
    // On a private key, no other write hides what became of the touch.
    const isPrivate = rival === 'expiry' || random.chance(0.3)
    const key = history.of(bucket.name, isPrivate ? `touched-${this.name}` : name)
    const lifetimeMs = random.integer(30, 200)
    if (isPrivate) await this.#send(this.#newPut(key, rival === 'expiry' ? { ttlMs: lifetimeMs } : {}))
    if (rival === 'expiry') await wait(cluster.time, Math.max(0, lifetimeMs - random.exponential(20)))
    const [through] = random.shuffle(cluster.serving)
    if (!through || key.quiet) return
    const options = { ...this.#options(key), ttlMs: this.#lifetimeMs(0.8) ?? null }
    const race = async (): Promise<void> => {
      await wait(cluster.time, random.exponential(2))
      if (rival === 'put') await this.#put(bucket, key.key)
      else if (rival === 'delete') await this.#delete(bucket, key.key)
      else if (rival === 'expiry') await this.#watch(key)
    }
    await Promise.all([this.#requests.touch(key, options, through), race()])
    if (!key.quiet) await this.#witness(key, through)
  }

  /** A lease read and its lease write, alone or in a race with a PUT or a DELETE, and then reads of the result. */
  async #lease(bucket: PlannedBucket, name: string): Promise<void> {
    const { cluster, history } = this.#world
    const random = this.#random
    const key = history.of(bucket.name, name)
    const prelude = random.pick(['nothing', 'delete', 'expiry'] as const)
    if (prelude === 'delete') await this.#delete(bucket, name)
    if (prelude === 'expiry') await this.#send(this.#newPut(key, { ttlMs: 1 }))
    const reader = this.#coordinator()
    if (!reader || key.quiet) return
    const grant = await this.#requests.leaseRead(
      key,
      { ...this.#options(key), leaseMs: random.pick([50, 1000]) },
      reader,
    )
    if (!grant) return
    const { lease } = grant
    const writeResult = async (): Promise<WriteRecord | null> => {
      await wait(cluster.time, random.exponential(random.pick([3, 100])))
      const [through] = random.shuffle(cluster.serving)
      if (!through || key.quiet) return null
      if (random.chance(0.2)) return this.#requests.delete(key, { ...this.#options(key), lease }, through)
      const ttlMs = this.#lifetimeMs(0.6)
      const request = this.#newPut(key, { lease, ...(ttlMs !== undefined && { ttlMs }) })
      await this.#send(request, through)
      return request.write
    }
    const race = async (): Promise<void> => {
      const rival = random.pick(['nothing', 'put', 'delete'] as const)
      await wait(cluster.time, random.exponential(5))
      if (rival !== 'nothing') await this.perform(rival, bucket, name)
    }
    const [written] = await Promise.all([writeResult(), race()])
    if (written) checkLeaseWrite(this.#world, key, grant, written)
    if (!key.quiet) await this.#witness(key, reader)
  }

  /** Writes through one or more coordinators at once, with If-Match on the last ETag seen, or with If-None-Match. */
  async #conditional(bucket: PlannedBucket, name: string): Promise<void> {
    const { cluster, history } = this.#world
    const random = this.#random
    const key = history.of(bucket.name, name)
    if (random.chance(0.7)) await this.#get(bucket, name)
    const { etag } = this.#memory.of(key)
    const precondition =
      etag === null
        ? ({ type: 'none' } as const)
        : ({ type: 'match', etags: random.chance(0.2) ? '*' : [etag] } as const)
    const contend = async (host: Host): Promise<unknown> => {
      if (key.quiet) return
      if (etag !== null && random.chance(0.15))
        return this.#requests.delete(key, { ...this.#options(key), precondition }, host)
      const request = this.#newPut(key, { precondition, ...(random.chance(0.4) && this.#conditionalKey(key)) })
      await this.#send(request, host)
      if (!request.write.hasToken || request.write.fate === 'void') return
      const retryAgeMs = Math.ceil(cluster.time.now - request.write.startedAt) + 1
      await this.#send({ ...request, options: { ...request.options, retryAgeMs } })
    }
    const contenders = random.shuffle(cluster.serving).slice(0, random.integer(1, 4))
    await Promise.all(contenders.map(contend))
  }

  /** Only some seeds have backdated writes. */
  #mayCorrect({ settings }: PlannedBucket): boolean {
    const isAllowed = settings.conflict === 'lww' && !settings.eviction
    return isAllowed && new SeededRandom(`backdated writes ${this.#world.plan.seed}`).chance(CORRECTING_SEED_RATE)
  }

  /** Reads a key and writes it backdated, as `undo` does: alone or in a race with a PUT or a DELETE. */
  async #correct(bucket: PlannedBucket, name: string): Promise<void> {
    const { cluster, history, operations } = this.#world
    const random = this.#random
    const key = history.of(bucket.name, name)
    const through = this.#coordinator()
    const read = through && !key.quiet ? await this.#requests.get(key, this.#options(key), through) : null
    if (!through || !read) return
    const { context } = read
    const precondition: Precondition = read.type === 'found' ? { type: 'match', etags: [read.etag] } : { type: 'none' }
    const isConditional = context === null || random.chance(0.8)
    const given = {
      timestamp: 'after-context',
      ...(context && { context }),
      ...(isConditional && { precondition }),
    } as const
    const write = async (): Promise<unknown> => {
      await wait(cluster.time, random.exponential(3))
      if (key.quiet) return
      tally(operations, 'backdated write')
      if (read.type === 'found' && random.chance(0.3))
        return this.#requests.delete(key, { ...this.#options(key), ...given }, through)
      const ttlMs = this.#lifetimeMs(0.2)
      return this.#send(this.#newPut(key, { ...given, ...(ttlMs !== undefined && { ttlMs }) }), through)
    }
    const rival = random.pick(['nothing', 'put', 'delete'] as const)
    await Promise.all([write(), rival !== 'nothing' && this.perform(rival, bucket, name)])
    if (!key.quiet) await this.#witness(key, through)
  }

  /** A user's own idempotency key, or a numbered one with the quorums of the Node client's `update`. */
  #conditionalKey({ settings }: KeyHistory): Partial<PutOptions> {
    const number = this.#sequence
    if (this.#random.chance(0.5)) return { idempotencyKey: `i-${this.name}-${number}` }
    const idempotencyKey = numberedKeyOf({ client: hexOf(hash64(this.name)), number, floor: number })
    return { idempotencyKey, r: 'quorum', w: settings.w === 'all' ? 'all' : 'quorum' }
  }

  /** Sends one idempotent put through several coordinators at once. */
  async #burst(bucket: PlannedBucket, name: string, coordinator?: Host): Promise<void> {
    const { cluster } = this.#world
    // On a private key, no other write supersedes the value. It stays live or expires, and must not reappear after
    // expiry.
    const own = `once-${this.name}-${this.#sequence}`
    const key = this.#world.history.of(bucket.name, this.#random.chance(0.4) ? own : name)
    const context = this.#random.chance(0.5) ? this.#memory.contextToWriteOn(key, this.#random) : null
    const ttlMs = this.#lifetimeMs(0.35)
    const request = this.#newPut(key, {
      idempotencyKey: `i-${this.name}-${this.#sequence}`,
      ...(context && { context }),
      ...(ttlMs !== undefined && { ttlMs }),
    })
    const through = this.#random.shuffle(cluster.serving).slice(0, this.#random.integer(1, 6))
    if (coordinator && !through.includes(coordinator)) through[0] = coordinator
    tally(this.#world.operations, 'burst with one idempotency key')
    if (this.#repeatable.length < 20) this.#repeatable.push(request)
    await Promise.all(through.map((host) => this.#send(request, host)))
  }

  /**
   * Retries an idempotent put, even if its value has since been superseded or has expired. Often reads before and
   * after.
   */
  async #retry(coordinator?: Host): Promise<void> {
    if (this.#repeatable.length === 0) return
    const expired = this.#expired
    const request = this.#random.pick(expired.length > 0 && this.#random.chance(0.5) ? expired : this.#repeatable)
    await this.#resend(request, this.#random.chance(0.5), coordinator)
  }

  /** A value that expired a while ago has been purged, and a retry must not bring it back. */
  get #expired(): readonly PutRequest[] {
    const { now } = this.#world.cluster.time
    return this.#repeatable.filter(({ write }) => write.ttlMs !== null && write.startedAt + write.ttlMs < now)
  }

  async #resend(request: PutRequest, polls: boolean, coordinator?: Host): Promise<void> {
    const poll = async (): Promise<void> => {
      const through = this.#coordinator()
      if (polls && through && !request.key.quiet)
        await this.#requests.get(request.key, this.#options(request.key), through)
    }
    await poll()
    tally(this.#world.operations, 'retry with its idempotency key')
    await this.#send(request, coordinator)
    await poll()
  }

  async #list(bucket: PlannedBucket): Promise<void> {
    const through = this.#coordinator()
    if (!through || this.#world.history.ofBucket(bucket.name).some(({ quiet }) => quiet)) return
    await this.#requests.list(bucket.name, this.#random.pick([1, 2, 5, 100]), through)
  }

  #options(key: KeyHistory): KeyOptions {
    const { plan } = this.#world
    const { ownLevels, sloppyAllowed, lossesMax, nodes } = plan
    const n = Math.min(key.settings.n, nodes)
    const own = ownLevels && this.#random.chance(0.4)
    const leastW = losesDisks(plan) || plan.memory ? Math.min(n, lossesMax + 1) : 1
    const level = (least: number): Level => (this.#random.chance(0.3) ? 'all' : this.#random.integer(least, n + 1))
    return {
      bucket: key.bucket,
      key: key.key,
      timeoutMs: this.#random.pick([120, 400, 1000, 2500]),
      explain: this.#random.chance(plan.pipelined ? 0.1 : 0.7),
      ...(own && { r: level(1), w: level(leastW) }),
      ...(own && this.#random.chance(0.5) && { sloppy: sloppyAllowed && this.#random.chance(0.5) }),
    }
  }
}

/** The number of keys in each bucket that only pipelines use. */
const PIPELINED_KEYS = 6
const CORRECTING_SEED_RATE = 0.25
const CORRECTION_RATE = 0.15
const MIRROR_REFRESH_RATE = 0.25
const HUGE_RATE = 0.3
const WATCHED_RATE = 0.15
const WITNESS_RATE = 0.15
const EMPTY = DotSet.empty()
