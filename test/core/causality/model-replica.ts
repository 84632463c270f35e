// A home replica of one (partition, n) in memory: the production rules of src/core/causality around a clock and some records, with
// filling, exchange and collection as small as they can be. Every rule that a scenario breaks is a replaceable function.
// Knows nothing of disks, links or time.

import { tokenTombstonesOf } from '../../../src/core/causality/attempts.ts'
import { type Dot, sameDot } from '../../../src/core/causality/dot.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import * as rules from '../../../src/core/causality/record.ts'
import type { KeyRecord, Merged } from '../../../src/core/causality/record.ts'
import type { Version } from '../../../src/core/causality/version.ts'
import {
  type Conflict,
  EMPTY_KEY_STATE,
  mergeKeyStates,
  type KeyState,
  writeKeyState,
} from '../../../src/core/causality/key-state.ts'

/** The rules of causality.md that scenarios replace one at a time. */
export interface Rules {
  readonly contextOf: (record: KeyRecord, clock: DotSet) => DotSet
  readonly merge: typeof rules.mergeIntoRecord
  /** The clock after a merge. */
  readonly advance: (clock: DotSet, keyState: KeyState, merged: Merged) => DotSet
  /** What a put's answer claims, from the request's context and an acknowledging home. */
  readonly answer: (asked: DotSet, version: Version, primary: ModelReplica, key: string) => DotSet
  /** In how many pieces a view is sent to repair a home. */
  readonly pieces: (keyState: KeyState) => readonly KeyState[]
  /** What counts as proof that all homes have a dot; null when there is none yet. */
  readonly stable: (primary: ModelReplica, reports: readonly Report[]) => DotSet | null
  readonly purge: typeof rules.purge
  readonly strip: typeof rules.strip
  /** What travels in an exchange to a home with this clock. */
  readonly travels: (record: KeyRecord, clock: DotSet, theirs: DotSet) => boolean
  /** A snapshot of some records counts only for the storage whose clock chose them. */
  readonly partOnlyForAsker: boolean
  readonly refusesForReplacedStorage: boolean
  /** From how many complete homes, asked since the fill began, a filling storage must have taken a snapshot; null: from all. */
  readonly bootstrapFrom: number | null
  readonly snapshotOfBootstrapOnly: boolean
  readonly bootstrappingIsRead: boolean
  /** What is left of clock and records after damage. */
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
  /** The epoch of the fill that asked for it; '' when the asker was complete. */
  readonly syncId: string
  readonly clock: DotSet
  readonly keyStates: ReadonlyMap<string, KeyState>
  /** Every record is in it, not only those that the asker's clock seems to lack. */
  readonly whole: boolean
  /** Whose clock chose the records. */
  readonly askedBy: number
}

/** The storages behind the names, as the sender of a write or a home knows them. */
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
    if (holdsItAlone && !primary.isBootstrapping) answer.addAll(primary.rules.contextOf(record, primary.clock))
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
  purge: rules.purge,
  strip: rules.strip,
  travels: () => true,
  partOnlyForAsker: true,
  refusesForReplacedStorage: true,
  bootstrapFrom: null,
  snapshotOfBootstrapOnly: true,
  bootstrappingIsRead: false,
  afterCorruption: (kept, clock) => {
    const records = new Map([...kept].map(([key, record]) => [key, rules.unstrip(record, clock)] as const))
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

  /** Null: refused, for the sender's table names a storage that was replaced. */
  receive(key: string, keyState: KeyState, table?: Table): Ack | null {
    if (table && this.rules.refusesForReplacedStorage) {
      for (const [name, storage] of this.table) if (table.get(name) !== storage) return null
    }
    const merged = this.#merge(key, keyState)
    return { storage: this.storage, refused: merged.refused, merged }
  }

  /** A coordinator repairs this home with what a read has found. Returns the dots that are superseded here. */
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

  /** Null: this home may not answer. */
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

  /** The full exchange. Returns whether it counted: nobody merges from a filling home. */
  takeSnapshot(snapshot: Snapshot): boolean {
    if (snapshot.bootstrapping) return false
    // What was left out, for the asker had it, may be what was lost since.
    if (!snapshot.whole && this.rules.partOnlyForAsker && snapshot.askedBy !== this.storage) return false
    const keys = new Set([...snapshot.keyStates.keys(), ...this.records.keys()])
    for (const key of keys) {
      const keyState = snapshot.keyStates.get(key)
      // A record that the sender lacks: all that its clock covers was superseded and collected there.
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

  /** Collects what is spent (deletions) and strips, as far as the reports prove. Returns the dots collected. */
  prune(
    key: string,
    reports: readonly Report[],
    forgetTokensBeforeMs = 0,
    isSpent: (version: Version) => boolean = (v) => v.content === null,
  ): readonly Dot[] {
    const record = this.records.get(key)
    if (!record || this.isBootstrapping) return []
    const stable = this.rules.stable(this, reports)
    if (!stable) return []
    const purged = this.rules.purge(record, this.clock, stable, isSpent)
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

/** A read of these homes with write-back; filling ones give no answer. */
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

/** A stamp of 0: these scenarios are of `siblings` buckets unless they say otherwise. */
export function version(actor: string, counter: number, text: string | null, rest: Partial<Version> = {}): Version {
  const content = text === null ? null : { contentType: 'text/plain', meta: [], bytes: Buffer.from(text) }
  return { dot: { actor, counter }, timestamp: 1, expiresAtMs: null, token: null, content, ...rest }
}

export function put(value: Version, context: DotSet = DotSet.empty()): KeyState {
  return writeKeyState(value, context, [])
}

/** By a client that has seen these: their tags go along. */
export function putOver(value: Version, ...seen: readonly Version[]): KeyState {
  return writeKeyState(value, DotSet.of(...seen.map(({ dot }) => dot)), tokenTombstonesOf(seen, true))
}

export function texts(keyState: KeyState | null): string[] {
  return (keyState?.versions ?? [])
    .filter((v) => v.content !== null)
    .map((v) => Buffer.from(v.content!.bytes).toString())
}
