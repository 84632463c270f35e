// Passes every operation's outcome to the checkers, and records in the history what coordinators send to replicas.

import { DotSet } from '../../core/causality/dot-set.ts'
import { formatDot } from '../../core/causality/dot.ts'
import type { Failure } from '../../dynamo/coordinator/operations.ts'
import type { OutgoingWrite } from '../../dynamo/coordinator/replicas/replica-answers.ts'
import type { Replicas } from '../../dynamo/coordinator/replicas/replicas.ts'
import type { Replica } from '../../dynamo/replica/replica.ts'
import type { Storage } from '../../dynamo/storage/storage.ts'
import { checkCondition } from '../checkers/causality/conditions.ts'
import { checkAvailability } from '../checkers/replication/availability.ts'
import { isRecycled } from '../checkers/buckets/bucket-deletion.ts'
import { RefusalChecker } from '../checkers/buckets/refusals.ts'
import {
  checkAnsweredContext,
  checkContextReached,
  checkSent,
  checkShownContext,
} from '../checkers/causality/context.ts'
import { DotsUnique } from '../checkers/causality/dots-unique.ts'
import { PurgeChecker } from '../checkers/replication/purge.ts'
import { Copies } from '../checkers/replication/copies.ts'
import { Durability } from '../checkers/disks/durability.ts'
import { checkExpiry, noteExpiryTombstones } from '../checkers/causality/expiry.ts'
import { checkFreshness, checkNothingToDelete, joinStrictWrite } from '../checkers/causality/freshness.ts'
import { checkTimestamp, checkWritable, checkWriteOrder } from '../checkers/causality/write-order.ts'
import { HintsKept } from '../checkers/replication/hints.ts'
import { checkIntact } from '../checkers/disks/intact.ts'
import { checkCachedRead } from '../checkers/caches/local-cache.ts'
import { checkDrop, checkPlacements } from '../checkers/replication/placements.ts'
import { checkPrimaryOrder } from '../checkers/replication/primary-order.ts'
import { checkReadReceipt, checkWriteReceipt } from '../checkers/replication/receipts.ts'
import { checkRemoval } from '../checkers/disks/file-removals.ts'
import { watchTrueDirectories } from '../checkers/disks/true-directories.ts'
import { checkSiblings } from '../checkers/causality/siblings.ts'
import { checkTouches, watchTouches } from '../checkers/causality/touch.ts'
import { ValueCopies } from '../checkers/disks/value-copies.ts'
import { ValueFilesChecker } from '../checkers/disks/value-files.ts'
import { rejectionOf } from '../clients/front-end.ts'
import { ringsOf } from './holdings.ts'
import type { KeyHistory, WriteRecord } from './history.ts'
import type { ObservedFailure, ObservedRead, ObservedWrite } from './observed-operation.ts'
import type { Host } from '../simulated-cluster.ts'
import type { Stability } from './stability.ts'
import { tally, type World } from '../world.ts'

/** The checks of values on disk read every record, so they skip most ticks while nothing is damaged. */
const VALUES_EVERY_MS = 400

export class Observation {
  readonly stability: Stability
  readonly durability: Durability
  readonly #copies: Copies
  readonly #hints: HintsKept
  readonly #purgeChecker: PurgeChecker
  readonly #refusals: RefusalChecker
  readonly dots: DotsUnique
  readonly valueCopies: ValueCopies
  /** What has happened to values on disk, by its label in the report. */
  readonly effects: Map<string, number> = new Map()
  /** The value file checker of each running node. Empty unless the plan has values on disk. */
  readonly #valueFiles = new Map<Host, ValueFilesChecker>()
  #valuesDueAt = 0
  readonly #world: World

  constructor(world: World) {
    this.#world = world
    this.stability = world.stability
    this.durability = new Durability(world)
    this.#copies = new Copies(world)
    this.#hints = new HintsKept(world)
    this.#purgeChecker = new PurgeChecker(world)
    this.#refusals = new RefusalChecker(world)
    this.dots = new DotsUnique(world.violations)
    this.valueCopies = new ValueCopies(world)
    watchTrueDirectories(world)
    world.cluster.onEnd.push((host) => {
      this.#valueFiles.delete(host)
      // After a power cut, peers take the link for working until it times out.
      for (const { name } of world.cluster.hosts) this.stability.noteLink(name, host.name, false)
    })
  }

  /** Installs the observation hooks on a host that has begun to serve. */
  attach(host: Host): void {
    const components = host.node?.components
    if (!components) return
    this.#listenTo(components.replicas)
    const { links } = components
    for (const { name } of this.#world.cluster.everyHost)
      this.stability.noteLink(host.name, name, links.reachable(name))
    links.onChange((member, isUp) => this.stability.noteLink(host.name, member, isUp))
    if (!this.#world.isWatched) return
    watchTouches(this.#world, host.name, components.replica, components.storage)
    if (this.#world.plan.valueLimits) this.#watchValues(host, components.storage, components.replica)
    host.disk.beforeRemoval = (name) => {
      checkRemoval(this.#world, host, name)
      this.#valueFiles.get(host)?.checkRemoval(name)
    }
    const leave = components.bootstrap.leave.bind(components.bootstrap)
    components.bootstrap.leave = (partition) => {
      checkDrop(this.#world, host, partition)
      return leave(partition)
    }
  }

  #watchValues(host: Host, storage: Storage, replica: Replica): void {
    this.#valueFiles.set(host, new ValueFilesChecker(this.#world, host, storage, this.effects))
    host.disk.afterValueFault = () => this.valueCopies.check()
    const whenWritten = replica.whenWritten.bind(replica)
    replica.whenWritten = (bucket, lsn, result, options) => {
      if (options.durable && storage.space.spillLag) tally(this.effects, 'writes that waited for spilling')
      return whenWritten(bucket, lsn, result, options)
    }
  }

  /** Intercepts a coordinator's outgoing writes, which is the only way to learn the dot of an interrupted write. */
  #listenTo(replicas: Replicas): void {
    const { history, cluster } = this.#world
    const note = (member: string, outgoing: OutgoingWrite, hintFor: string | null): void => {
      const { name, keyState, intent } = outgoing
      if (isRecycled(name.bucket)) return
      const [first] = keyState.versions
      if (first?.touch) {
        const key = history.of(name.bucket, name.key)
        if (intent === 'client') key.noteTouchSent(first, outgoing.trace ?? null)
        if (hintFor !== null && intent === 'client')
          this.#world.violations.add('G4', `a touch of ${key.name} is sent to ${member} as a hint`)
      } else if (intent === 'client') {
        const key = history.of(name.bucket, name.key)
        const isNew = first !== undefined && !key.byDot.has(formatDot(first.dot))
        const record = key.noteSent(keyState, outgoing.trace ?? null, cluster.time.now)
        const attempt = isNew ? record?.attempts.get(formatDot(first.dot)) : undefined
        if (attempt) attempt.mayLeaveDuplicate = this.#world.clockStepsMs > 0
        if (record && isNew) checkSent(this.#world, key, record, keyState)
        if (record && isNew) checkTimestamp(this.#world, key, record, keyState)
        for (const sent of keyState.versions) this.dots.note(key, sent)
      } else if (intent === 'repair') noteExpiryTombstones(history.of(name.bucket, name.key), keyState)
    }
    const write = replicas.write.bind(replicas)
    replicas.write = (member, hintFor, request) => {
      note(member, request.payload, hintFor)
      write(member, hintFor, request)
    }
  }

  /** Checks the properties that must always hold. `isWhole` is true if no destroyed copy is awaiting repair. */
  tick(isWhole: boolean): void {
    if (!this.#world.isWatched) return
    this.#copies.tick(isWhole)
    this.#hints.tick(isWhole)
    this.#purgeChecker.tick(isWhole)
    this.#refusals.tick()
    checkPlacements(this.#world)
    checkPrimaryOrder(this.#world)
    const { plan, cluster } = this.#world
    if (plan.valueLimits === null) return
    const isDue = cluster.time.now >= this.#valuesDueAt
    if (isDue) this.#valuesDueAt = cluster.time.now + VALUES_EVERY_MS
    if (isDue) for (const checker of this.#valueFiles.values()) checker.check()
    if (isDue || this.valueCopies.hasDamage) this.valueCopies.check()
  }

  /** Copies the key's state before an operation begins. */
  before(
    key: KeyHistory,
  ): Pick<ObservedRead, 'startedAt' | 'ringsAtStart' | 'bootstrappingAtStart' | 'strictAtStart' | 'reportedAtStart'> {
    const { cluster } = this.#world
    const bootstrapping = cluster.hosts.filter(({ node }) => node?.components?.bootstrap.isBootstrapping(key.partition))
    return {
      startedAt: cluster.time.now,
      ringsAtStart: ringsOf(cluster),
      bootstrappingAtStart: new Set(bootstrapping.map(({ name }) => name)),
      strictAtStart: key.strict.clone(),
      reportedAtStart: key.reported.clone(),
    }
  }

  read(read: ObservedRead): void {
    const { outcome, key } = read
    const { cachedMs, guarantee } = outcome.receipt
    tally(this.#world.operations, `get ${outcome.type} ${cachedMs === undefined ? guarantee : 'cached'}`)
    if (outcome.type === 'found') {
      for (const stored of outcome.versions) {
        checkIntact(this.#world, key, stored, 'a read')
        this.dots.note(key, stored)
        const version = key.asWritten(stored)
        // A client that is shown a version has seen it, even if the context covers its actor as retired and does not
        // name the dot.
        key.noteNamed(DotSet.of(version.dot))
        // The read may reveal an attempt that was not observed when it was sent.
        const write = key.writeOf(version)
        if (write && !key.byDot.has(formatDot(version.dot))) {
          key.noteAttempt(write, version, DotSet.of(version.dot), null)
        }
      }
    }
    if (!this.#world.isWatched) return
    if (outcome.context) key.noteNamed(outcome.context.seen)
    const fetched = cachedMs === undefined ? read : checkCachedRead(this.#world, read, cachedMs)
    checkReadReceipt(this.#world, fetched)
    checkSiblings(this.#world, read)
    checkContextReached(this.#world, fetched)
    checkShownContext(this.#world, fetched)
    checkExpiry(this.#world, read)
    checkTouches(this.#world, read)
    checkFreshness(this.#world, read)
  }

  written(observed: ObservedWrite): void {
    const { outcome, key, startedAt, endedAt } = observed
    const label = outcome.type === 'deleted' && !outcome.version ? 'nothing' : outcome.receipt.guarantee
    tally(this.#world.operations, `${outcome.type === 'deleted' ? 'delete' : 'put'} ${label}`)
    this.#refusals.written(observed)
    if (!outcome.version) {
      if (this.#world.isWatched) checkNothingToDelete(this.#world, observed)
      return
    }
    const write = observed.write ?? key.byDot.get(formatDot(outcome.version)) ?? null
    const judged = { ...observed, write }
    if (write) {
      if (!write.attempts.has(formatDot(outcome.version)) && outcome.context) {
        // The response names an earlier attempt of an idempotent write, whose coordinator is gone.
        key.noteAttempt(
          write,
          { dot: outcome.version, timestamp: outcome.context.timestamp },
          DotSet.of(outcome.version),
          null,
        )
      }
      key.noteAcknowledged(write, outcome.version, endedAt, outcome.receipt.required)
      write.lastEndedAt = Math.max(write.lastEndedAt, endedAt)
    } else
      this.#world.violations.add(
        'G7',
        `${key.name}: ${formatDot(outcome.version)} was acknowledged at ${startedAt} and never sent`,
      )
    if (!this.#world.isWatched) return
    if (outcome.context) key.noteNamed(outcome.context.seen)
    checkWriteReceipt(this.#world, judged)
    this.durability.check(judged)
    this.#copies.note(judged)
    this.#purgeChecker.note(judged)
    checkAnsweredContext(this.#world, judged)
    checkWriteOrder(this.#world, judged)
    checkCondition(this.#world, judged)
    joinStrictWrite(judged)
  }

  failed(failure: ObservedFailure): void {
    const { outcome, write, kind, endedAt } = failure
    const certainty = 'outcome' in outcome && kind !== 'get' ? ` ${outcome.outcome}` : ''
    tally(this.#world.operations, `${kind} ${rejectionOf(outcome) ?? outcome.type}${certainty}`)
    if (write) finalize(write, isCertain(outcome) ? 'void' : 'unknown', endedAt)
    this.#refusals.failed(failure)
    const { key, host, startedAt } = failure
    if (outcome.type === 'value-lost' && this.#world.isWatched) this.valueCopies.checkLost(key, host, startedAt)
    const isDamaged = (): boolean => !this.#world.isWatched || this.valueCopies.wasDamaged(key, startedAt)
    checkAvailability(this.#world, this.stability, failure, isDamaged)
    checkWritable(this.#world, this.stability, failure)
  }

  /** Records that the connection to the coordinator broke, so the outcome is unknown. */
  broken(kind: string, write: WriteRecord | null, endedAt: number): void {
    tally(this.#world.operations, `${kind} broken`)
    if (write) finalize(write, 'unknown', endedAt)
  }
}

/** A write is void only when every one of its attempts is. */
function finalize(write: WriteRecord, fate: 'void' | 'unknown', at: number): void {
  write.lastEndedAt = Math.max(write.lastEndedAt, at)
  if (write.fate === 'acknowledged' || write.fate === 'unknown') return
  if (fate === 'unknown') write.fate = 'unknown'
  else if (write.open === 0) write.fate = 'void'
}

function isCertain(outcome: Failure): boolean {
  return !('outcome' in outcome) || outcome.outcome === 'not-applied'
}
