// A reference model of causality without clocks. Every event keeps the set of all events before it, every replica keeps
// the set of all events that it has received, and nothing is forgotten. `World` runs the model in step with replicas
// that use the production rules, and throws if they differ.
//
// Invariant: a replica's events are causally closed for each key, and the maximal ones are visible, except the
// attempts that `naive-attempts.ts` removes.

import { tokenTombstonesOf, uniteTokenTombstones } from '../../../src/core/at-most-once/attempts.ts'
import { IDEMPOTENCY_WINDOW_MS, type TokenTombstone } from '../../../src/core/at-most-once/tokens.ts'
import { compareDots, formatDot } from '../../../src/core/causality/dot.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { hybridFromMs } from '../../../src/core/causality/hybrid-clock.ts'
import {
  type Conflict,
  decodeKeyState,
  EMPTY_KEY_STATE,
  encodeKeyState,
  type KeyState,
  mergeKeyStates,
  writeKeyState,
} from '../../../src/core/causality/key-state.ts'
import { type AttemptEvent, attemptOf, cancellationsBy, checkAttempts, isRemoved, tokenOf } from './naive-attempts.ts'
import type { Step } from './schedules.ts'
import {
  ModelReplica,
  primariesNamed,
  type Report,
  type Rules,
  type Snapshot,
  type Table,
  version,
} from './model-replica.ts'

interface Event extends AttemptEvent {
  readonly id: string
  readonly key: string
  readonly isTombstone: boolean
  readonly past: ReadonlySet<string>
}

/** A client's context for a key, in both the real and the model representation. */
interface Session {
  readonly seen: DotSet
  readonly timestamp: number
  readonly tokenTombstones: readonly TokenTombstone[]
  readonly known: ReadonlySet<string>
  /** The versions that the client was shown, or has written. */
  readonly shown: readonly Event[]
}

interface Message {
  readonly event: Event
  readonly keyState: KeyState
  readonly target: number
  table: Table
  readonly acks: Map<string, number>
}

interface PendingRead {
  readonly key: string
  keyState: KeyState
  known: Set<string>
  readonly asked: Set<number>
  readonly mustHold: ReadonlySet<string>
}

interface SnapshotInFlight {
  readonly to: number
  readonly snapshot: Snapshot
  readonly known: ReadonlySet<string>
}

const KEYS = ['x', 'y'] as const
const ACTORS = ['aaaaaaaaaaaaaaaa', 'bbbbbbbbbbbbbbbb', 'cccccccccccccccc'] as const

export class World {
  readonly primaries: ModelReplica[]
  readonly #conflict: Conflict
  readonly #events = new Map<string, Event>()
  /** For each replica, the events that it has received. */
  #known: Set<string>[]
  readonly #acknowledged = new Set<string>()
  /** Events covered by a tombstone that some replica has purged. A context may name them without having seen them. */
  readonly #purged = new Set<string>()
  readonly #sessions = new Map<string, Session[]>(KEYS.map((key) => [key, []]))
  readonly #messages: Message[] = []
  readonly #reads: PendingRead[] = []
  readonly #snapshots: SnapshotInFlight[] = []
  readonly #reports = new Map<string, Report>()
  readonly #counters = new Map<string, number>()
  /** Begins a whole window after time 0, before which token tombstones are forgotten. */
  #tick = hybridFromMs(IDEMPOTENCY_WINDOW_MS)
  #wiped = false
  #corrupted = false

  constructor(rules?: Rules, conflict: Conflict = 'siblings') {
    this.primaries = primariesNamed(['r0', 'r1', 'r2'], rules, conflict)
    this.#conflict = conflict
    this.#known = this.primaries.map(() => new Set())
  }

  run(steps: readonly Step[]): void {
    for (const step of steps) {
      this.#step(step)
      this.#compare()
    }
    this.#converge()
  }

  #step(step: Step): void {
    switch (step.op) {
      case 'put':
      case 'delete':
        return this.#write(step)
      case 'deliver':
      case 'duplicate': {
        const at = step.at % this.#messages.length
        const message = this.#messages[at]
        if (message && this.#deliver(message) && step.op === 'deliver') this.#messages.splice(at, 1)
        return
      }
      case 'lose':
        if (this.#messages.length > 0) this.#messages.splice(step.at % this.#messages.length, 1)
        return
      case 'read':
        this.#beginRead(KEYS[step.key]!, step.first)
        return this.#endRead(this.#reads.length - 1, step.second)
      case 'begin-read':
        return this.#beginRead(KEYS[step.key]!, step.primary)
      case 'end-read':
        if (this.#reads.length > 0) this.#endRead(step.at % this.#reads.length, step.primary)
        return
      case 'ask-snapshot':
        if (step.from !== step.to) this.#ask(step.from, step.to)
        return
      case 'take-snapshot': {
        const at = step.at % this.#snapshots.length
        const inFlight = this.#snapshots[at]
        if (inFlight) this.#take(inFlight)
        if (inFlight && !step.again) this.#snapshots.splice(at, 1)
        return
      }
      case 'report': {
        const reporting = this.primaries[step.primary]
        return this.#report(reporting ? [reporting] : this.primaries)
      }
      case 'prune':
        return this.#prune(step.primary, KEYS[step.key]!)
      case 'wipe':
        if (!this.#wiped && this.#mayLose()) {
          this.#wiped = true
          this.primaries[step.primary]!.wipe()
          this.#known[step.primary] = new Set()
        }
        return
      case 'corrupt':
        if (!this.#corrupted && this.#mayLose()) {
          this.#corrupted = true
          const lost = KEYS.filter((_, i) => (step.keys >> i) & 1)
          this.primaries[step.primary]!.corruption(lost)
          const known = [...this.#known[step.primary]!].filter((id) => !lost.some((key) => key === this.#event(id).key))
          this.#known[step.primary] = new Set(known)
        }
    }
  }

  /** At most W − 1 disks may be lost between two completed repairs. */
  #mayLose(): boolean {
    if (this.primaries.some((primary) => primary.isBootstrapping)) return false
    return [...this.#acknowledged].every((id) => this.#known.filter((known) => known.has(id)).length >= 2)
  }

  // ── writing ──────────────────────────────────────────────────────────────────────────────────────────────────────

  #write(step: Extract<Step, { op: 'put' | 'delete' }>): void {
    const key = KEYS[step.key]!
    const sessions = this.#sessions.get(key)!
    const session =
      step.session < 0 ? undefined : sessions[sessions.length - 1 - (step.session % Math.max(1, sessions.length))]
    const actor = ACTORS[step.actor]!
    const counter = (this.#counters.get(actor) ?? 0) + 1
    this.#counters.set(actor, counter)
    this.#tick += 1
    // Coordinators have different clocks, so writes without a context may have timestamps out of order.
    const timestamp = Math.max(this.#tick + step.actor * 7, (session?.timestamp ?? 0) + 1)
    const isTombstone = step.op === 'delete'
    const earlier = [...this.#events.values()].filter((other) => other.key === key)
    const attempt = attemptOf(step, earlier, session?.timestamp ?? 0)
    const token = attempt && tokenOf(attempt)
    const value = version(actor, counter, isTombstone ? null : `${actor[0]}${counter}`, { timestamp, token })
    const id = formatDot(value.dot)
    const cancels =
      step.cancels === undefined ? undefined : earlier.filter((other) => other.attempt).at(-1 - step.cancels)
    const past = session?.known ?? new Set<string>()
    const replaces = session?.shown ?? []
    const event: Event = { id, dot: value.dot, key, isTombstone, timestamp, past, attempt, replaces, cancels }
    this.#events.set(id, event)
    const carried = uniteTokenTombstones(session?.tokenTombstones ?? [], cancellationsBy(event))
    const keyState = decodeKeyState(encodeKeyState(writeKeyState(value, session?.seen ?? DotSet.empty(), carried)))
    const acks = new Map<string, number>()
    const table = new Map(this.primaries.map((primary) => [primary.name, primary.storage] as const))
    let seen = this.primaries[0]!.rules.answer(session?.seen ?? DotSet.empty(), value, NOBODY, key)
    this.primaries.forEach((primary, target) => {
      const message: Message = { event, keyState, target, table, acks }
      const isSentNow = ((step.primaries >> target) & 1) === 1
      if (isSentNow && this.#deliver(message)) seen = primary.rules.answer(seen, value, primary, key)
      else this.#messages.push(message)
    })
    if (acks.size === 0) return
    const known = new Set([...event.past, id])
    this.#claimsOnly(key, seen, known, 'an answer')
    const tokenTombstones = uniteTokenTombstones(carried, tokenTombstonesOf([value], true))
    sessions.push({ seen, timestamp, tokenTombstones, known, shown: [event] })
  }

  /** Returns whether the replica accepted the write. */
  #deliver(message: Message): boolean {
    const { event, keyState, target, acks } = message
    const primary = this.primaries[target]!
    const ack = primary.receive(event.key, keyState, message.table)
    if (ack === null) {
      // The coordinator learns of the new storage and discards the old storage's acknowledgement.
      message.table = new Map(primary.table)
      for (const [name, storage] of acks) if (primary.table.get(name) !== storage) acks.delete(name)
      return false
    }
    for (const id of event.past) this.#known[target]!.add(id)
    this.#known[target]!.add(event.id)
    acks.set(primary.name, ack.storage)
    if (acks.size >= 2) this.#acknowledged.add(event.id)
    return true
  }

  // ── reading ──────────────────────────────────────────────────────────────────────────────────────────────────────

  #beginRead(key: string, primary: number): void {
    const mustHold = new Set([...this.#acknowledged].filter((id) => this.#event(id).key === key))
    const read: PendingRead = { key, keyState: EMPTY_KEY_STATE, known: new Set(), asked: new Set(), mustHold }
    this.#reads.push(read)
    this.#askPrimary(read, primary)
  }

  #askPrimary(read: PendingRead, primary: number): void {
    const keyState = this.primaries[primary]!.check(read.key)
    if (keyState === null) return
    read.keyState = mergeKeyStates(read.keyState, keyState, this.#conflict)
    for (const id of this.#knownOf(primary, read.key)) read.known.add(id)
    read.asked.add(primary)
  }

  #endRead(at: number, primary: number): void {
    const read = this.#reads[at]!
    if (!read.asked.has(primary)) this.#askPrimary(read, primary)
    this.#reads.splice(at, 1)
    if (read.asked.size < 2) return
    for (let round = 0; ; round++) {
      const refused = [...read.asked].flatMap((h) => {
        const there = this.primaries[h]!
        if (there.isBootstrapping) return []
        const dots = there.repair(read.key, read.keyState)
        for (const id of read.known) this.#known[h]!.add(id)
        return dots
      })
      if (refused.length === 0) break
      if (round > 3) throw new Error('a read did not finish')
      const without = {
        ...read.keyState,
        versions: read.keyState.versions.filter((v) => !refused.some((dot) => compareDots(dot, v.dot) === 0)),
      }
      read.keyState = without
      for (const h of read.asked) this.#askPrimary(read, h)
    }
    for (const id of read.mustHold)
      if (!read.known.has(id)) throw new Error(`a strict read of ${read.key} misses ${id}`)
    this.#same(`a read of ${read.key}`, read.keyState, read.known)
    this.#claimsOnly(read.key, read.keyState.seen, read.known, 'a read')
    const timestamp = read.keyState.versions.reduce((greatest, v) => Math.max(greatest, v.timestamp), 0)
    const { seen, versions } = read.keyState
    const tokenTombstones = uniteTokenTombstones(read.keyState.tokenTombstones, tokenTombstonesOf(versions, true))
    const shown = versions.map(({ dot }) => this.#event(formatDot(dot)))
    this.#sessions.get(read.key)!.push({ seen, timestamp, tokenTombstones, known: new Set(read.known), shown })
  }

  // ── repair ──

  #ask(from: number, to: number): void {
    const snapshot = this.primaries[from]!.snapshotFor(this.primaries[to]!)
    this.#snapshots.push({ to, snapshot, known: new Set(this.#known[from]) })
  }

  #take({ to, snapshot, known }: SnapshotInFlight): void {
    if (!this.primaries[to]!.takeSnapshot(snapshot)) return
    for (const id of known) this.#known[to]!.add(id)
  }

  #report(primaries: readonly ModelReplica[]): void {
    for (const primary of primaries) {
      const report = primary.report()
      if (report) this.#reports.set(report.primary, report)
    }
  }

  #syncAll(): void {
    for (let round = 0; round < 2; round++) {
      for (let from = 0; from < 3; from++) {
        for (let to = 0; to < 3; to++) {
          if (from === to) continue
          this.#ask(from, to)
          this.#take(this.#snapshots.pop()!)
          this.#compare()
        }
      }
    }
  }

  #prune(at: number, key: string): void {
    for (const dot of this.primaries[at]!.prune(key, [...this.#reports.values()])) {
      const event = this.#event(formatDot(dot))
      for (const id of [event.id, ...event.past]) this.#purged.add(id)
    }
  }

  /** Ends all faults and syncs fully, then checks that the replicas agree and have every acknowledged write. */
  #converge(): void {
    this.#syncAll()
    for (const message of this.#messages) while (!this.#deliver(message));
    this.#compare()
    this.#syncAll()
    for (let round = 0; round < 2; round++) {
      this.#report(this.primaries)
      for (const at of this.primaries.keys()) for (const key of KEYS) this.#prune(at, key)
      this.#compare()
    }
    const [first, ...others] = this.primaries
    for (const primary of this.primaries)
      if (primary.isBootstrapping) throw new Error(`${primary.name} is still bootstrapping`)
    for (const other of others) {
      if (!other.clock.equals(first!.clock)) throw new Error(`clocks differ: ${first!.clock} and ${other.clock}`)
      for (const key of KEYS) {
        const [a, b] = [first!.check(key)!, other.check(key)!]
        const dots = (keyState: KeyState): string => keyState.versions.map((v) => formatDot(v.dot)).join()
        if (dots(a) !== dots(b)) throw new Error(`${key} differs: ${dots(a)} and ${dots(b)}`)
        // A dot that a client saw and only a lost disk held blocks purging until its actor is retired. That is slow but
        // safe.
        const isProvable = a.seen.isSubsetOf(first!.clock)
        if (isProvable && a.versions.some((v) => v.content === null))
          throw new Error(`a tombstone of ${key} is never purged`)
      }
    }
    for (const id of this.#acknowledged) {
      if (this.#known.some((known) => !known.has(id))) throw new Error(`${id} was acknowledged and is lost`)
    }
  }

  // ── checks ──

  #event(id: string): Event {
    return this.#events.get(id)!
  }

  #knownOf(primary: number, key: string): string[] {
    return [...this.#known[primary]!].filter((id) => this.#event(id).key === key)
  }

  #compare(): void {
    this.primaries.forEach((primary, i) => {
      for (const key of KEYS) {
        const record = primary.records.get(key)
        for (const { dot } of record?.versions ?? []) {
          if (!primary.clock.has(dot))
            throw new Error(`${primary.name} holds ${formatDot(dot)} of ${key}, which its clock lacks`)
        }
        const keyState = primary.check(key)
        if (keyState === null) continue
        this.#same(`${primary.name} of ${key}`, keyState, new Set(this.#knownOf(i, key)))
        this.#claimsOnly(key, keyState.seen, this.#known[i]!, primary.name)
      }
    })
  }

  /** Checks that the live versions are exactly the live maximal events, and that no superseded tombstone is held. */
  #same(who: string, keyState: KeyState, known: ReadonlySet<string>): void {
    const superseded = new Set<string>()
    for (const id of known) for (const before of this.#event(id).past) superseded.add(before)
    let maximal = [...known].filter((id) => !superseded.has(id))
    const events = [...known].map((id) => this.#event(id))
    if (this.#conflict === 'siblings') maximal = maximal.filter((id) => !isRemoved(this.#event(id), events))
    if (this.#conflict === 'lww' && maximal.length > 1) {
      const greatest = (a: string, b: string): string => {
        const [x, y] = [this.#event(a), this.#event(b)]
        return (x.timestamp - y.timestamp || compareDots(x.dot, y.dot)) > 0 ? a : b
      }
      maximal = [maximal.reduce(greatest)]
    }
    const name = (id: string): string => (this.#event(id).isTombstone ? '' : id)
    const expected = maximal.map(name).filter(Boolean).sort().join()
    const actual = keyState.versions
      .filter((v) => v.content !== null)
      .map((v) => formatDot(v.dot))
      .sort()
      .join()
    if (expected !== actual) throw new Error(`${who} shows {${actual}}, expected {${expected}}`)
    for (const { dot, content } of keyState.versions) {
      // A tombstone that another replica purged is missing from that replica's contexts, so it may outlast a later
      // write.
      if (content === null && this.#purged.has(formatDot(dot))) continue
      if (!maximal.includes(formatDot(dot))) throw new Error(`${who} holds ${formatDot(dot)}, which is superseded`)
    }
    checkAttempts(who, keyState, events)
  }

  /** Checks that a context names only events that its holder has seen, directly or through a superseding event. */
  #claimsOnly(key: string, seen: DotSet, known: ReadonlySet<string>, who: string): void {
    // With last-writer-wins a context may name an unseen version, because that version lost on its timestamp.
    if (this.#conflict === 'lww') return
    for (const event of this.#events.values()) {
      if (event.key !== key || known.has(event.id) || this.#purged.has(event.id)) continue
      if (seen.has(event.dot)) {
        throw new Error(`${who} claims to have seen ${event.id} of ${key}`)
      }
    }
  }
}

/** A placeholder for when no replica has acknowledged. */
const NOBODY = new ModelReplica('nobody', [])
