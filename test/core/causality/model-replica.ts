// An in-memory model of a primary replica of one (partition, n). It applies the production rules of
// `src/core/causality` to a clock and some records, with minimal versions of bootstrapping, anti-entropy and tombstone
// GC. Every rule that a scenario breaks is a replaceable function.

import { tokenTombstonesOf } from '../../../src/core/at-most-once/attempts.ts'
import { type Dot, sameDot } from '../../../src/core/causality/dot.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import * as rules from '../../../src/core/causality/record.ts'
import * as pruning from '../../../src/core/causality/record-pruning.ts'
import type { KeyRecord, Merged } from '../../../src/core/causality/record.ts'
import type { Version } from '../../../src/core/causality/version.ts'
import {
  type Conflict,
  EMPTY_KEY_STATE,
  mergeKeyStates,
  type KeyState,
  writeKeyState,
} from '../../../src/core/causality/key-state.ts'

/** The rules in `src/core/causality/README.md`, which scenarios replace one at a time. */
export interface Rules {
  readonly contextOf: (record: KeyRecord, clock: DotSet) => DotSet
  readonly merge: typeof rules.mergeIntoRecord
  /** The clock after a merge. */
  readonly advance: (clock: DotSet, keyState: KeyState, merged: Merged) => DotSet
  /** The context in a put's response, given the request's context and a replica that acknowledged. */
  readonly answer: (asked: DotSet, version: Version, primary: ModelReplica, key: string) => DotSet
  /** Splits a key state into the messages that repair a replica. */
  readonly pieces: (keyState: KeyState) => readonly KeyState[]
  /** The dots that all primary replicas are proven to have; null if there is no proof yet. */
  readonly stable: (primary: ModelReplica, reports: readonly Report[]) => DotSet | null
  readonly purge: typeof pruning.purge
  readonly strip: typeof pruning.strip
  /** Whether a sync sends the record to a replica with clock `theirs`. */
  readonly travels: (record: KeyRecord, clock: DotSet, theirs: DotSet) => boolean
  /** A partial snapshot is valid only for the storage whose clock selected its records. */
  readonly partOnlyForAsker: boolean
  readonly refusesForReplacedStorage: boolean
  /** How many complete replicas a bootstrapping replica must take a snapshot from; null for all. */
  readonly bootstrapFrom: number | null
  readonly snapshotOfBootstrapOnly: boolean
  readonly bootstrappingIsRead: boolean
  /** The clock and records that remain after corruption. */
  readonly afterCorruption: (
    kept: ReadonlyMap<string, KeyRecord>,
    clock: DotSet,
  ) => { clock: DotSet; records: Map<string, KeyRecord> }
}

export interface Report {
  readonly primary: string
  readonly storage: number
  readonly clock: DotSet
}

export interface Snapshot {
  readonly from: string
  readonly bootstrapping: boolean
  /** The id of the bootstrap that requested the snapshot; '' if the requester was not bootstrapping. */
  readonly syncId: string
  readonly clock: DotSet
  readonly keyStates: ReadonlyMap<string, KeyState>
  /** Whether it has every record, not only those that the requester's clock lacks. */
  readonly whole: boolean
  /** The storage whose clock selected the records. */
  readonly askedBy: number
}

/** The storage identity of each member, as known to a coordinator or a replica. */
export type Table = ReadonlyMap<string, number>

export interface Ack {
  readonly storage: number
  readonly refused: readonly Dot[]
  readonly merged: Merged
}

export const RULES: Rules = {
  contextOf: rules.contextOf,
  merge: rules.mergeIntoRecord,
  advance: (clock, _keyState, merged) => clock.union(DotSet.of(...merged.received)),
  answer: (asked, version, primary, key) => {
    const answer = asked.union(DotSet.of(version.dot))
    const record = primary.records.get(key)
    const holdsItAlone = record?.versions.length === 1 && sameDot(record.versions[0]!.dot, version.dot)
    // The context must not cover a version whose token tombstone the writer may lack.
    const hasNoTokenTombstones = record?.tokenTombstones.length === 0
    if (holdsItAlone && hasNoTokenTombstones && !primary.isBootstrapping)
      answer.addAll(primary.rules.contextOf(record, primary.clock))
    return answer
  },
  pieces: (keyState) => [keyState],
  stable: (primary, reports) => {
    let stable = primary.clock
    for (const other of primary.others) {
      const report = reports.find((r) => r.primary === other)
      if (!report || report.storage !== primary.table.get(other)) return null
      stable = stable.intersect(report.clock)
    }
    return stable
  },
  purge: pruning.purge,
  strip: pruning.strip,
  travels: () => true,
  partOnlyForAsker: true,
  refusesForReplacedStorage: true,
  bootstrapFrom: null,
  snapshotOfBootstrapOnly: true,
  bootstrappingIsRead: false,
  afterCorruption: (kept, clock) => {
    const records = new Map([...kept].map(([key, record]) => [key, pruning.unstrip(record, clock)] as const))
    const dots = [...records.values()].flatMap((record) => record.versions.map((v) => v.dot))
    return { clock: DotSet.of(...dots), records }
  },
}

let storages = 0

export class ModelReplica {
  readonly name: string
  readonly others: readonly string[]
  readonly rules: Rules
  readonly conflict: Conflict
  clock: DotSet = DotSet.empty()
  records: Map<string, KeyRecord> = new Map()
  storage: number = ++storages
  table: Map<string, number> = new Map()
  #bootstrapping: { syncId: string; needs: Set<string> } | null = null

  constructor(name: string, names: readonly string[], effectiveRules: Rules = RULES, conflict: Conflict = 'siblings') {
    this.name = name
    this.others = names.filter((other) => other !== name)
    this.rules = effectiveRules
    this.conflict = conflict
  }

  get isBootstrapping(): boolean {
    return this.#bootstrapping !== null
  }

  get syncId(): string {
    return this.#bootstrapping?.syncId ?? ''
  }

  /** Returns null if the write is refused because the sender's table names storage that was replaced. */
  receive(key: string, keyState: KeyState, table?: Table): Ack | null {
    if (table && this.rules.refusesForReplacedStorage) {
      for (const [name, storage] of this.table) if (table.get(name) !== storage) return null
    }
    const merged = this.#merge(key, keyState)
    return { storage: this.storage, refused: merged.refused, merged }
  }

  /** Applies a read repair and returns the dots that are already superseded here. */
  repair(key: string, keyState: KeyState): readonly Dot[] {
    return this.rules.pieces(keyState).flatMap((piece) => this.#merge(key, piece).refused)
  }

  #merge(key: string, keyState: KeyState, theirClock?: DotSet): Merged {
    const merged = this.rules.merge(this.records.get(key), this.clock, keyState, this.conflict, theirClock)
    this.clock = this.rules.advance(this.clock, keyState, merged)
    if (merged.record) this.records.set(key, merged.record)
    else this.records.delete(key)
    return merged
  }

  /** Reads a key. Returns null if this replica may not serve reads. */
  check(key: string): KeyState | null {
    if (this.isBootstrapping && !this.rules.bootstrappingIsRead) return null
    const record = this.records.get(key)
    if (!record) return EMPTY_KEY_STATE
    return {
      versions: record.versions,
      seen: this.rules.contextOf(record, this.clock),
      tokenTombstones: record.tokenTombstones,
    }
  }

  snapshotFor(asker: ModelReplica): Snapshot {
    this.table.set(asker.name, asker.storage)
    const keyStates = new Map<string, KeyState>()
    const whole = asker.isBootstrapping || this.rules.travels === RULES.travels
    for (const [key, record] of this.records) {
      if (!whole && !this.rules.travels(record, this.clock, asker.clock)) continue
      keyStates.set(key, {
        versions: record.versions,
        seen: this.rules.contextOf(record, this.clock),
        tokenTombstones: record.tokenTombstones,
      })
    }
    return {
      from: this.name,
      bootstrapping: this.isBootstrapping,
      syncId: asker.syncId,
      clock: this.clock.clone(),
      keyStates,
      whole,
      askedBy: asker.storage,
    }
  }

  /** A full anti-entropy sync. Returns whether it was applied; a snapshot from a bootstrapping replica is not. */
  takeSnapshot(snapshot: Snapshot): boolean {
    if (snapshot.bootstrapping) return false
    // Records that were left out because the requester had them may have been lost since.
    if (!snapshot.whole && this.rules.partOnlyForAsker && snapshot.askedBy !== this.storage) return false
    const keys = new Set([...snapshot.keyStates.keys(), ...this.records.keys()])
    for (const key of keys) {
      const keyState = snapshot.keyStates.get(key)
      // If the sender lacks a record, everything that its clock covers was superseded and purged there.
      if (keyState || snapshot.whole) this.#merge(key, keyState ?? EMPTY_KEY_STATE, snapshot.clock)
    }
    this.clock = this.clock.union(snapshot.clock)
    const bootstrap = this.#bootstrapping
    if (bootstrap && (!this.rules.snapshotOfBootstrapOnly || snapshot.syncId === bootstrap.syncId)) {
      bootstrap.needs.delete(snapshot.from)
      if (this.others.length - bootstrap.needs.size >= (this.rules.bootstrapFrom ?? this.others.length))
        this.#bootstrapping = null
    }
    return true
  }

  report(): Report | null {
    return this.isBootstrapping ? null : { primary: this.name, storage: this.storage, clock: this.clock.clone() }
  }

  /** Purges tombstones and strips the record as far as the reports allow. Returns the purged dots. */
  prune(
    key: string,
    reports: readonly Report[],
    forgetTokensBeforeMs = 0,
    isPurgeable: (version: Version) => boolean = (v) => v.content === null,
  ): readonly Dot[] {
    const record = this.records.get(key)
    if (!record || this.isBootstrapping) return []
    const stable = this.rules.stable(this, reports)
    if (!stable) return []
    const purged = this.rules.purge(record, this.clock, stable, isPurgeable)
    const next = purged && this.rules.strip(purged, this.clock, stable, forgetTokensBeforeMs)
    if (next) this.records.set(key, next)
    else this.records.delete(key)
    return record.versions.filter((v) => !next?.versions.some((kept) => sameDot(kept.dot, v.dot))).map((v) => v.dot)
  }

  wipe(): void {
    this.clock = DotSet.empty()
    this.records = new Map()
    this.#startBootstrapping()
  }

  corruption(lost: readonly string[]): void {
    const kept = new Map([...this.records].filter(([key]) => !lost.includes(key)))
    const { clock, records } = this.rules.afterCorruption(kept, this.clock)
    this.clock = clock
    this.records = records
    this.#startBootstrapping()
  }

  #startBootstrapping(): void {
    this.storage = ++storages
    this.table.set(this.name, this.storage)
    this.#bootstrapping = { syncId: `fill-${this.storage}`, needs: new Set(this.others) }
  }
}

export function primariesNamed(
  names: readonly string[],
  effectiveRules: Rules = RULES,
  conflict: Conflict = 'siblings',
): ModelReplica[] {
  const primaries = names.map((name) => new ModelReplica(name, names, effectiveRules, conflict))
  for (const primary of primaries) primary.table = new Map(primaries.map((other) => [other.name, other.storage]))
  return primaries
}

/** Reads from these replicas with read repair. Bootstrapping replicas do not answer. */
export function readFrom(primaries: readonly ModelReplica[], key: string): KeyState {
  const answers = primaries
    .map((primary) => [primary, primary.check(key)] as const)
    .filter((pair): pair is [ModelReplica, KeyState] => pair[1] !== null)
  const conflict = primaries[0]?.conflict ?? 'siblings'
  let result = answers.reduce((union, [, keyState]) => mergeKeyStates(union, keyState, conflict), EMPTY_KEY_STATE)
  const refused = answers.flatMap(([primary]) => primary.repair(key, result))
  if (refused.length > 0) {
    result = { ...result, versions: result.versions.filter((v) => !refused.some((dot) => sameDot(dot, v.dot))) }
  }
  return result
}

/** The timestamp defaults to a constant, because most scenarios use `siblings` buckets. */
export function version(actor: string, counter: number, text: string | null, rest: Partial<Version> = {}): Version {
  const content = text === null ? null : { contentType: 'text/plain', meta: [], bytes: Buffer.from(text) }
  return { dot: { actor, counter }, timestamp: 1, expiresAtMs: null, token: null, content, ...rest }
}

export function put(value: Version, context: DotSet = DotSet.empty()): KeyState {
  return writeKeyState(value, context, [])
}

/** A write by a client that has seen the given versions, so it carries their token tombstones. */
export function putOver(value: Version, ...seen: readonly Version[]): KeyState {
  return writeKeyState(value, DotSet.of(...seen.map(({ dot }) => dot)), tokenTombstonesOf(seen, true))
}

export function texts(keyState: KeyState | null): string[] {
  return (keyState?.versions ?? [])
    .filter((v) => v.content !== null)
    .map((v) => Buffer.from(v.content!.bytes).toString())
}
