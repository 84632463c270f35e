// Keeps an unforced removal from discarding the last copy of a write, however late it takes effect.
//
// The guard of a request (node/membership/change-guard.ts) knows only the present. But a removal can wait for
// an earlier transition, or on the disk of a node that stopped before it told the others. Meanwhile the member can
// return and take writes that no other has, in a bucket with n=1 or w=1 that did not exist at the request.
//
// So every member checks again when the removal is streaming. If the removed members could hold all copies of a write,
// it syncs with them before it acknowledges, as with a member that leaves, and waits for them if they are down. It also
// syncs with a replaced member that is up again (`removal-check.ts`).
//
// A member keeps notes on disk, and the check begins by collecting those of all others:
// - The member is *not needed* as long as the new replicas stay the same. Buckets that are created later do not matter,
//   because their writes already go to the new replicas too. One member's note therefore holds for all.
// - The removal has *passed* the check before. When the new replicas change, only the writes since then matter.
// - The member *was up* during its removal. Otherwise it has taken no such writes.
// - The member of a forced replacement has *returned*. The operator forced it for a member that was gone, so the force
//   no longer counts.

import { type Change, textOf } from '../../core/membership/changes.ts'
import type { BucketSettings } from '../../core/membership/bucket-settings.ts'
import { isStillForced } from '../../core/membership/replacements.ts'
import type { Transitions } from '../../core/membership/transitions.ts'
import { reportIfBug } from '../../errors.ts'
import type { FeatureSupport } from '../../support/protocol/feature-support.ts'
import type { Peers } from '../link/peers.ts'
import { type Storage, tryToStore } from '../storage/storage.ts'
import type { BucketRegistry } from './bucket-registry.ts'
import type { Membership } from './membership.ts'
import type { PushPullSync } from './push-pull-sync.ts'
import type { RaisedQuorums } from './raised-quorums.ts'
import {
  holdersOfLateWrites,
  membersToSyncWith,
  notNeededNote,
  passNote,
  type RemovalFacts,
  removalsToCheck,
  wasUpNote,
} from './removal-check.ts'

/** Followed by a note. */
const CATALOG_PREFIX = 'removal-note/'

export interface RemovedMembersDeps {
  readonly self: string
  readonly storage: Storage
  readonly peers: Peers
  readonly membership: Membership
  readonly buckets: BucketRegistry
  readonly raisedQuorums: RaisedQuorums
  readonly pushPull: PushPullSync
  readonly featureLevels: FeatureSupport
  readonly budgetMs: number
}

export class RemovedMembers {
  readonly #deps: RemovedMembersDeps
  readonly #notes: Set<string>
  #needed: readonly string[] = []
  #isChecking = false

  constructor(deps: RemovedMembersDeps) {
    this.#deps = deps
    this.#notes = new Set(deps.storage.catalogNames(CATALOG_PREFIX).map((key) => key.slice(CATALOG_PREFIX.length)))
  }

  get notes(): readonly string[] {
    return [...this.#notes]
  }

  /** The removed members that this node must sync with before it acknowledges, unless a check finds that it need not. */
  get awaited(): readonly string[] {
    const { self, membership } = this.#deps
    const { table } = membership
    if (table?.transitions.step !== 'streaming') return []
    return removalsToCheck(table.transitions).filter(
      (name) => name !== self && !this.#notes.has(notNeededNote(table, name)),
    )
  }

  /** Those of them that the last check has found to be needed. */
  get needed(): readonly string[] {
    return this.awaited.filter((name) => this.#needed.includes(name))
  }

  /** Whether the change is a removal whose loss of data an operator has accepted, as far as this node knows. */
  isForced(change: Change): boolean {
    const { table } = this.#deps.membership
    if (change.type !== 'remove' || table === null) return false
    return isStillForced(table, change) && !this.#notes.has(returnNote(change))
  }

  /** Notes the members that have returned, and drops obsolete notes. Call it when the member table or a link changes. */
  update(): void {
    const { peers, membership } = this.#deps
    const { table } = membership
    if (!table) return
    const { transitions } = table
    const forced = transitions.removals.filter(({ isForced, replacement }) => isForced && replacement !== undefined)
    for (const change of forced) if (peers.reachable(change.name)) this.#addNote(returnNote(change))
    for (const name of removalsToCheck(transitions))
      if (peers.reachable(name)) this.#addNote(wasUpNote(transitions, name))
    const relevant = forced.map(returnNote)
    for (const name of transitions.removed)
      relevant.push(notNeededNote(table, name), passNote(transitions, name), wasUpNote(transitions, name))
    for (const note of this.#notes) if (!relevant.includes(note)) this.#dropNote(note)
  }

  /** Adopts the notes of these members. Resolves with whether all that keep notes have answered. */
  async collectNotes(members: readonly string[]): Promise<boolean> {
    const { peers, featureLevels, budgetMs } = this.#deps
    const asked = members.filter((member) => featureLevels.advertises(member, 'removal-notes'))
    const answers = await Promise.all(
      asked.map((member) => peers.request(member, { type: 'removal-notes' }, { budgetMs }).catch(reportIfBug)),
    )
    const replies = answers.flatMap((answer) => (answer?.reply.type === 'removal-notes' ? [answer.reply] : []))
    for (const note of replies.flatMap(({ notes }) => notes)) this.#addNote(note)
    this.update()
    return replies.length === asked.length
  }

  /** Call whenever the member table changes, and periodically. */
  async check(): Promise<void> {
    const { membership, peers } = this.#deps
    const before = membership.table
    if (!before || this.awaited.length === 0 || this.#isChecking) return
    this.#isChecking = true
    const buckets = await this.#hearParticipants(before.transitions).finally(() => {
      this.#isChecking = false
    })
    const { ring, table } = membership
    if (!buckets || !ring || table?.digest !== before.digest) return
    const { transitions } = table
    this.#needed = this.#findNeeded({
      transitions,
      ring,
      buckets,
      isForced: (removal) => this.isForced(removal),
      reaches: (member) => peers.reachable(member),
    })
    for (const name of this.awaited) {
      if (this.#needed.includes(name)) continue
      this.#addNote(passNote(transitions, name))
      this.#addNote(notNeededNote(table, name))
    }
  }

  #findNeeded(facts: RemovalFacts): readonly string[] {
    const { transitions } = facts
    const passed = removalsToCheck(transitions).filter((name) => this.#notes.has(passNote(transitions, name)))
    const wereUp = passed.filter((name) => this.#notes.has(wasUpNote(transitions, name)))
    const neededAtFirst = membersToSyncWith(facts).filter((name) => !passed.includes(name))
    return [...neededAtFirst, ...holdersOfLateWrites(facts, wereUp)]
  }

  /**
   * Tells every participant of the removals, and then learns its buckets and notes. Resolves with the settings that
   * count, or with null unless all have answered.
   */
  async #hearParticipants({ participants }: Transitions): Promise<readonly BucketSettings[] | null> {
    const { self, peers, buckets, raisedQuorums, pushPull } = this.#deps
    const others = participants.filter((name) => name !== self)
    if (!others.every((name) => peers.reachable(name))) return null
    const asked = [...others, ...this.awaited.filter((name) => peers.reachable(name))]
    await Promise.all(asked.map((member) => pushPull.sync(member, 'members', null)))
    const [silent, hasAllNotes] = await Promise.all([buckets.exchangeTables(asked), this.collectNotes(others)])
    // This comes after the exchange, which may itself have raised a member's `w`.
    const counted = await raisedQuorums.settingsToCount(others)
    const hasHeardAll = hasAllNotes && counted.hasHeardAll && !others.some((name) => silent.includes(name))
    return hasHeardAll ? counted.buckets : null
  }

  #addNote(note: string): void {
    if (this.#notes.has(note)) return
    this.#notes.add(note)
    const { storage } = this.#deps
    tryToStore(() => {
      const lsn = storage.setCatalog(CATALOG_PREFIX + note, Buffer.alloc(0))
      storage.synced(lsn).catch(reportIfBug)
    })
  }

  #dropNote(note: string): void {
    this.#notes.delete(note)
    tryToStore(() => this.#deps.storage.setCatalog(CATALOG_PREFIX + note, null))
  }
}

function returnNote(change: Change): string {
  return `returned ${textOf(change)}`
}
