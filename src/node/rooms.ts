// The composition of one node: every room over the ports and over each other, top to bottom. Decides nothing; whoever wants to know who
// knows whom reads here. Invariant: nothing is sent or served by composing; the node around it starts and stops what is made here.

import type { HybridClock } from '../core/causality/hybrid-clock.ts'
import { type BucketSettings, DEFAULT_BUCKET } from '../core/membership/bucket-settings.ts'
import type { Directory } from '../core/membership/directory.ts'
import { agesIn } from '../core/membership/eras.ts'
import { FailureDetector } from '../core/membership/failure-detector.ts'
import { uuidOf } from '../core/membership/identity.ts'
import { QuorateError } from '../errors.ts'
import { BucketRegistry } from '../cluster/bucket-registry.ts'
import { Corrector } from '../cluster/corrector.ts'
import { DiskAges } from '../cluster/disk-ages.ts'
import { FEATURE_LEVEL, FeatureLevels } from '../cluster/feature-levels.ts'
import { Gossip } from '../cluster/gossip.ts'
import { LostCluster } from '../cluster/lost-cluster.ts'
import { Membership } from '../cluster/membership.ts'
import { Reachability } from '../cluster/reachability.ts'
import { DotMint } from '../coordinator/dot-mint.ts'
import { WritesUnderWay } from '../coordinator/writes-under-way.ts'
import { KeyCoordinator, type KeyCoordinatorParts } from '../coordinator/key-coordinator.ts'
import { list } from '../coordinator/listing.ts'
import { askHome, type ListingHomes } from '../coordinator/listing-homes.ts'
import type { Coordinator } from '../coordinator/operations.ts'
import { Replicas } from '../coordinator/replicas.ts'
import { onceSettled } from '../coordinator/settling.ts'
import { PeerLinks } from '../link/links.ts'
import { Seldom } from '../link/seldom.ts'
import { frameBounds } from '../link/settings.ts'
import { PROTOCOL_VERSION } from '../protocol/messages.ts'
import { AntiEntropy } from '../repair/anti-entropy.ts'
import { ClosingLives } from '../repair/closing-lives.ts'
import { Collection } from '../repair/collection.ts'
import { ExchangeService } from '../repair/exchange-service.ts'
import { HintDelivery } from '../repair/hint-delivery.ts'
import { MovingOut } from '../repair/moving-out.ts'
import { Refill } from '../repair/refill.ts'
import { ReportedClocks } from '../repair/reported-clocks.ts'
import { Filling } from '../replica/filling.ts'
import { listKeys } from '../replica/list.ts'
import { PartitionIndexes } from '../replica/partition-index.ts'
import { Replica } from '../replica/replica.ts'
import { ReplicaService } from '../replica/replica-service.ts'
import { Storage } from '../storage/storage.ts'
import type { LatencyRecorder } from '../telemetry/latency.ts'
import type { Background } from './background.ts'
import type { ClockWatch } from './clock-watch.ts'
import { CoarseClock } from './coarse-clock.ts'
import { Healer } from './healer.ts'
import { keepHint, sendHint } from './hint-writes.ts'
import type { NodeOptions } from './options.ts'
import { PeerRequests } from './peer-requests.ts'
import type { SteadyTime } from './steady-time.ts'

const STORAGE_ID = 'storage-id'

/** Times from peers are taken over up to so many clock bounds ahead: a peer that is one ahead may have taken over as much again. */
export const TIME_AHEAD_BOUNDS = 2

/** Everything that exists once the storage is open. */
export interface Rooms {
  /** Throws `cluster` before the cluster is known. */
  readonly directory: () => Directory
  readonly storage: Storage
  readonly membership: Membership
  readonly featureLevels: FeatureLevels
  readonly lostCluster: LostCluster
  readonly buckets: BucketRegistry
  readonly corrector: Corrector
  readonly gossip: Gossip
  readonly reachability: Reachability
  readonly links: PeerLinks
  readonly filling: Filling
  readonly replica: Replica
  readonly replicas: Replicas
  readonly indexes: PartitionIndexes
  readonly coordinator: Coordinator
  readonly healer: Healer
  readonly identity: string
}

/** What the rooms need of the node around them. */
export interface Lifecycle {
  readonly hybrid: HybridClock
  readonly clockWatch: ClockWatch
  readonly steadyTime: SteadyTime
  readonly background: Background
  /** From a write's acknowledgement to its last home's, hints included. */
  readonly toLastHome: LatencyRecorder
  /** Peers may be answered. */
  readonly serving: () => boolean
  /** Why clients may not be answered; null: they may. */
  readonly notServing: () => string | null
  readonly fail: (error: QuorateError) => void
  /** Requests of clients that are being answered. */
  readonly inFlight: () => number
  /** Counts work for a client as long as it goes on. */
  readonly counted: <T>(work: Promise<T>) => Promise<T>
}

export async function openRooms(options: NodeOptions, life: Lifecycle): Promise<Rooms> {
  const { clock, random, logger, disk, limits, timings, name, clusterName, partitions, transport, secrets, join } =
    options
  const { processMemory, collectGarbage } = options
  const storage = await Storage.open({ disk, clock, random, logger, processMemory, collectGarbage, ...limits })
  const recovered = storage.lastLsn
  storage.onFailed((error) => life.fail(diskFailure(error)))
  const damaged = storage.recovery.damaged.length > 0
  const identity = await identityOf(storage, damaged, options)
  // Q is the cluster's, whatever this node was started with: trees are only ever made once it is known.
  const indexes = new PartitionIndexes(storage.memtable, () => membership.table?.terms.partitions ?? partitions)
  const filling = new Filling(storage, () => directory())
  const { hybrid } = life
  const replica = new Replica({
    storage,
    indexes,
    filling,
    hybrid,
    clock,
    limits: { ...limits, clockBoundMs: timings.clockBoundMs },
    peakTimeMs: () => life.steadyTime.peakMs,
  })
  if (damaged) {
    logger.error(
      { damaged: storage.recovery.damaged },
      'stored bytes are damaged: quarantined, and every partition is filled anew',
    )
    await replica.rebuildAfterDamage(identity.slice(0, 8))
  }
  let current: Directory | null = null
  /** They go on behind their answer. */
  const writes = new WritesUnderWay()
  const directory = (): Directory | null => {
    if (current !== null) return current
    const { table, ring } = membership
    if (!table || !ring) return null
    current = {
      self: name,
      clusterId: table.clusterId,
      ring,
      membersDigest: table.digest,
      exchangeDigest: table.exchangeDigest,
      ages: agesIn(table.eras.current),
      gathering: table.transitions.step === 'gathering' && !table.transitions.hasAll(name),
      parties: table.transitions.parties,
      storageOf: (member) => table.storageOf(member),
      settingsOf: (bucket) => buckets.settingsOf(bucket),
    }
    return current
  }
  const known = (): Directory => {
    const now = directory()
    if (!now) throw new QuorateError('cluster', 'not part of a cluster yet')
    return now
  }
  const { serving } = life
  const service = new ReplicaService({ directory, replica, storage, serving })
  const reported = new ReportedClocks()
  const repair = { clock, directory, storage, replica, indexes, reported }
  const exchange = new ExchangeService(repair)
  const hybridNow = (): number => hybrid.read(clock.now())
  const seldom = new Seldom(() => clock.monotonic())
  const ownLevel = options.featureLevel ?? FEATURE_LEVEL
  const featureLevels = new FeatureLevels({ storage, self: name, ownLevel, table: () => membership.table })
  const lostCluster: LostCluster = new LostCluster({
    storage,
    logger,
    self: name,
    clusterName,
    table: () => membership.table,
    nowMs: () => clock.now(),
    closeLinks: () => life.background.own(links.close()),
    onFatal: (error) => life.fail(error),
  })

  const links = new PeerLinks({
    clock,
    transport,
    random,
    logger,
    listenAddress: options.peerAddress,
    seeds: join,
    secrets,
    settings: {
      heartbeatMs: timings.heartbeatMs,
      failureTimeoutMs: timings.failureTimeoutMs,
      ...frameBounds(limits.siblingBytesMax),
      partBytes: limits.partBytes,
    },
    ...(options.schedule && { schedule: options.schedule }),
    hooks: {
      localHello: () => ({
        version: PROTOCOL_VERSION,
        name,
        storage: identity,
        peerAddress: options.advertisedPeerAddress ?? links.address,
        clientAddress: options.clientAddress,
        clusterId: membership.table?.clusterId ?? null,
        clusterName,
        table: membership.encoded,
        software: options.version,
        recovered,
        featureLevel: ownLevel,
      }),
      admit: (hello) => membership.admit(hello),
      onHello: (hello) => {
        diskAges.meet(hello)
        featureLevels.observe(hello)
        membership.onHello(hello)
      },
      foreignPeers: lostCluster,
      onGoodbye: (peer, reason, detail) => {
        // A copy of this node's directory takes this one for the copy. Members know better whom they hear; but who is only starting gives way.
        if (reason === 'name-taken' && peer === name && links.members.length > 0 && life.serving()) return
        if ((reason === 'wrong-cluster' || reason === 'bad-secret') && seldom.isDue(peer, reason))
          logger.error({ peer, reason, detail }, 'a peer refuses this node')
        membership.onGoodbye(peer, reason, detail)
      },
      handler: (from, request, context) => requests.handle(from, request, context),
      onClockSample: (member, offsetMs, rttMs) => {
        // Of those who only come many may not have set their clocks yet.
        if (membership.table?.transitions.mayPropose(member) !== false) life.clockWatch.sample(member, offsetMs, rttMs)
      },
      hybridTime: hybridNow,
      observeTime: (time, offsetMs) => {
        // Who took over a time that others do not would be refused by them.
        if (offsetMs !== null && offsetMs > timings.clockBoundMs) return
        hybrid.observe(time, clock.now(), TIME_AHEAD_BOUNDS * timings.clockBoundMs)
      },
      digests: () => ({ members: membership.revision, settings: buckets.digest }),
      synced: () => storage.syncedLsn,
      onSynced: (hello, synced) => diskAges.note(hello, synced),
      onHeartbeatDigests: (member, members, settings) => {
        corrector.noteDigests(member, members, settings)
        gossip.hearRevision(member, members)
      },
      gossipFor: (member, isAnswer) => gossip.bytesFor(member, isAnswer),
      onGossip: (member, bytes) => gossip.hear(member, bytes),
      onDoubt: (member) => reachability.doubt(member),
      members: () => membership.peers,
    },
  })
  const diskAges = new DiskAges()
  const membership: Membership = new Membership({
    storage,
    logger,
    self: {
      name,
      storage: identity,
      peerAddress: options.advertisedPeerAddress ?? options.peerAddress,
      clientAddress: options.clientAddress,
      weight: options.weight,
      zone: options.zone ?? '',
    },
    terms: { clusterName, partitions, defaults: JSON.stringify(DEFAULT_BUCKET) },
    expect: options.expect,
    monotonic: () => clock.monotonic(),
    silenceMs: 2 * timings.failureTimeoutMs,
    gatherMs: timings.heartbeatMs / 2,
    heard: (member) => (links.reachable(member) ? links.storageOf(member) : null),
    heardElsewhere: (member) => reachability.storageElsewhere(member),
    isOutdated: (hello) => diskAges.isOutdated(hello),
    onChange: (before) => {
      current = null
      links.membersChanged()
      featureLevels.persist()
      // Homes whose clocks have not the same closed tell each other whole views, where digests would do.
      life.background.wake('closing lives')
      const { table } = membership
      if (before !== null && table?.transitions.isBegunSince(before.transitions)) filling.noteTransition()
      if (table === null || !isFormed) corrector.push(links.members)
      isFormed = table !== null
      detector.setMembers(table?.names ?? [])
      gossip.spreadTable()
      for (const { member, storage: heard } of links.status()) {
        const now = membership.table?.storageOf(member)
        // Who has only asked for the place so far is heard with a storage that no table has yet.
        const isReplaced = before !== null && now !== before.storageOf(member)
        if (isReplaced && now !== undefined && now !== heard)
          links.dismiss(member, heard, `${member} has storage ${now} now`)
      }
    },
    isFree: () => life.inFlight() + writes.count + storage.hints.count === 0,
    onFatal: (error) => life.fail(error),
    onFirstEntry: () => lostCluster.noteEntry(),
    onForeignTable: (peer, table) => lostCluster.consider(peer, table),
    onNewStorage: () => filling.begin(identity.slice(0, 8)),
    becomeAnother: async () => void (await newIdentity(storage, options)),
  })
  /** Of founders everybody needs to hear everything, and from themselves. */
  let isFormed = false
  const detector = new FailureDetector(name, { leastMs: timings.heartbeatMs, mostMs: timings.failureTimeoutMs })
  const gossip: Gossip = new Gossip({
    clock,
    random,
    detector,
    linked: () => links.members,
    beat: (member) => links.probe(member),
    table: () => membership.table,
    receive: (from, table) => membership.receive(from, { type: 'formed', table }),
    exchange: (member) => life.background.own(corrector.exchange(member, 'members', null)),
    gatherMs: timings.heartbeatMs / 50,
    holdMs: timings.heartbeatMs * 10,
  })
  const reachability: Reachability = new Reachability({
    self: name,
    storage: identity,
    clock,
    random,
    peers: links,
    detector,
    members: () => membership.table?.names ?? [],
    heartbeatMs: timings.heartbeatMs,
    wordHoldsMs: timings.failureTimeoutMs,
    background: (work) => life.background.own(work),
    giveUp: (member) => links.giveUp(member),
    onNews: () => gossip.spreadRumours(),
  })
  links.onChange((member, reachable) => {
    if (reachable) membership.onLinked(member)
    else reachability.miss(member)
  })
  const buckets: BucketRegistry = new BucketRegistry({
    storage,
    peers: links,
    clock,
    members: () => membership.table?.names ?? [],
    self: name,
    defaults: () => bucketDefaults(membership),
    budgetMs: timings.healingBudgetMs,
  })
  const corrector: Corrector = new Corrector({
    peers: links,
    membership,
    buckets,
    background: (work) => life.background.own(work),
    budgetMs: timings.healingBudgetMs,
  })
  const replicas = new Replicas({
    directory: known,
    peers: links,
    service,
    corrections: corrector,
    monotonic: () => clock.monotonic(),
    hybridNow,
  })
  const listing = { storage, filling, hybrid, clock }
  const requests = new PeerRequests({
    service,
    exchange,
    membership,
    buckets,
    reachability,
    filling,
    list: (question) => listKeys(listing, question),
    // A full node takes deletions; who brings more is to find out with little.
    handoffBytes: (pendingBytes) =>
      Math.min(pendingBytes, storage.isFull ? Math.ceil(limits.handoffBytesMax / 16) : limits.handoffBytesMax),
    serving,
    progress: () => healer.progress,
  })
  const refill = new Refill({
    storage,
    filling,
    directory: known,
    // Who holds data already has it whatever his clock says, and may be leaving for that very reason.
    isClockRight: () => !life.clockWatch.isOff || membership.table?.transitions.mayPropose(name) === true,
    onHasAll: (digest) => membership.hasAll(digest),
  })
  const antiEntropy = new AntiEntropy({
    ...repair,
    peers: links,
    filling,
    refill,
    budgetMs: timings.healingBudgetMs,
    pageBytes: limits.exchangeBytesMax,
    ownShareMax: options.healing.ownShareMax,
  })
  const hintWrites = { directory: known, clock, storage, buckets, replica, replicas }
  const healer: Healer = new Healer({
    options,
    directory: known,
    storage,
    links,
    filling,
    antiEntropy,
    refill,
    handoff: new HintDelivery({
      self: name,
      storage,
      peers: links,
      budgetMs: timings.healingBudgetMs,
      concurrency: 16,
      now: () => clock.now(),
      onDelivered: (ageMs) => life.toLastHome.observe(ageMs / 1000),
      onPassedOver: ({ target, bucket, key }) => {
        if (seldom.isDue('hint', target))
          logger.warn({ target, bucket, key }, 'a hint was not taken by its home; tried again')
      },
      send: (hint, budgetMs) => sendHint(hintWrites, hint, budgetMs),
    }),
    collection: new Collection({
      ...repair,
      clockBoundMs: timings.clockBoundMs,
      isClockOff: () => life.clockWatch.isOff,
      steadyNow: () => life.steadyTime.now(),
    }),
    movingOut: new MovingOut({ ...repair, filling }),
    closingLives: new ClosingLives({
      ...repair,
      antiEntropy,
      said: () => membership.eraSaid,
      say: (digest) => membership.endEra(digest),
      isWriting: (last) => writes.isAnyUpTo(last),
      endedLivesMax: limits.endedLivesMax,
      eraMsMin: timings.eraMsMin,
    }),
    indexes,
  })
  const parts: KeyCoordinatorParts = {
    directory,
    notServing: () => life.notServing(),
    replicas,
    clock: new CoarseClock(clock),
    hybrid,
    random,
    mint: new DotMint(random, () => known().ages.era),
    clockBoundMs: timings.clockBoundMs,
    hedgeMs: timings.hedgeMs,
    reachGraceMs: timings.reachGraceMs,
    readAllRate: options.healing.readAllRate,
    readRepair: options.healing.readRepair,
    onReadRepair: () => healer.noteReadRepair(),
    keepHint: (write, target) => {
      if (options.healing.handoff) keepHint(hintWrites, write, target)
    },
    onEverywhere: (elapsedMs) => life.toLastHome.observe(elapsedMs / 1000),
    underWay: (dot) => {
      const end = life.background.begin()
      writes.begin(dot)
      return () => {
        writes.end(dot)
        end()
      }
    },
  }
  const keys = new KeyCoordinator(parts)
  const homes: ListingHomes = {
    directory: known,
    peers: links,
    monotonic: () => clock.monotonic(),
    listHere: (question, budgetMs) => service.synced(listKeys(listing, question), budgetMs),
    correctSettings: (member, correction) => corrector.exchange(member, 'settings', correction),
  }
  const { counted } = life
  const settling = { clock, isSettled: (bucket: string) => buckets.isSettled(bucket) }
  const coordinator: Coordinator = {
    get: (given) => counted(onceSettled(settling, given, (options) => keys.get(options))),
    put: (given) => counted(onceSettled(settling, given, (options) => keys.put(options))),
    delete: (given) => counted(onceSettled(settling, given, (options) => keys.delete(options))),
    list: (given) => counted(list({ ...parts, askHome: (...asked) => askHome(homes, ...asked) }, given)),
  }
  return {
    directory: known,
    storage,
    membership,
    featureLevels,
    lostCluster,
    buckets,
    corrector,
    gossip,
    reachability,
    links,
    filling,
    replica,
    replicas,
    indexes,
    coordinator,
    healer,
    identity,
  }
}

/** The storage's name to others. After damage it is a new one: what the old one reported or acknowledged holds no more. */
function identityOf(storage: Storage, damaged: boolean, options: NodeOptions): string | Promise<string> {
  const kept = storage.catalog(STORAGE_ID)
  if (damaged) return newIdentity(storage, options)
  return kept ? Buffer.from(kept).toString('latin1') : storage.identity
}

async function newIdentity(storage: Storage, { random }: NodeOptions): Promise<string> {
  const fresh = uuidOf(Buffer.from(random.bytes(16)).toString('hex'))
  await storage.synced(storage.setCatalog(STORAGE_ID, Buffer.from(fresh, 'latin1')))
  return fresh
}

/** In words that say what to do; the system's own words are the cause's cause. */
function diskFailure(error: Error): QuorateError {
  const { cause } = error
  const isFull = cause instanceof Error && 'code' in cause && cause.code === 'ENOSPC'
  const what = isFull
    ? 'the disk is full; this node stops, free space and start it again'
    : 'the disk failed; this node stops'
  const why = cause instanceof Error ? cause.message : error.message
  return new QuorateError('storage-failed', `${what} (${why})`, { cause: error })
}

/** What the cluster's founders settled for buckets that nobody configured. */
export function bucketDefaults(membership: Membership): BucketSettings {
  const text = membership.table?.terms.defaults
  return text === undefined ? DEFAULT_BUCKET : { ...DEFAULT_BUCKET, ...(JSON.parse(text) as Partial<BucketSettings>) }
}
