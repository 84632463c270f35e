// The entry point to buckets: looks up their settings, changes them and deletes them. It extends the table of
// `bucket-catalog.ts`. `bucket-finalizer.ts` commits fixed settings, `bucket-reservation.ts` reserves a mode, and
// `bucket-deletion.ts` deletes.
//
// Invariant: two nodes serve a key together only if they agree on the generation and the settings of its bucket.

import { storedNameOf } from '../core/bucket-generation.ts'
import { policyOf } from '../core/causality/merge-policy.ts'
import { hash64 } from '../core/hash64.ts'
import { editsAfter } from '../core/membership/bucket-entries.ts'
import {
  type BucketSettings,
  cacheSettingIn,
  changesNothing,
  FIXED_SETTINGS,
  FREE_SETTINGS,
  whyContradictory,
} from '../core/membership/bucket-settings.ts'
import { NOT_FINALIZED, type SettingsInForce } from '../core/membership/cluster-view.ts'
import { type Clock, sleep } from '../ports/clock.ts'
import type { Storage } from '../storage/storage.ts'
import { BucketCatalog, type BucketPrecondition, type BucketState } from './bucket-catalog.ts'
import { type BucketDeletion, deleteBucket } from './bucket-deletion.ts'
import { BucketFinalizer, type FinalizationRefusal } from './bucket-finalizer.ts'
import { type Asker, TABLE } from './bucket-messages.ts'
import { BucketPeers, type BucketPeersDeps } from './bucket-peers.ts'
import { BucketReservation, type BucketReservationDeps } from './bucket-reservation.ts'
import type { Intents } from './intents.ts'

export type BucketChange =
  | { readonly type: 'ok'; readonly settings: BucketSettings }
  | { readonly type: 'precondition-failed'; readonly current: BucketState }
  | { readonly type: 'bucket-fixed'; readonly property: string }
  /** The changes contradict those of a concurrent request. */
  | { readonly type: 'contradictory'; readonly detail: string }
  | { readonly type: 'members-unreachable'; readonly members: readonly string[] }

type Contended = Extract<FinalizationRefusal, { type: 'contended' }>

export interface BucketRegistryDeps
  extends BucketPeersDeps, Pick<BucketReservationDeps, 'reservedMode' | 'advertisedLevel'> {
  readonly storage: Storage
  readonly clock: Clock
  readonly intents: Intents
  readonly defaults: () => BucketSettings
  /** The members whose feature level is lower. */
  readonly membersBelow: (level: number) => readonly string[]
}

/** From this feature level on, concurrent changes merge by setting. */
const EDITS_LEVEL = 3
const ATTEMPTS_MAX = 8
const PAUSE_MS_MAX = 400

export class BucketRegistry extends BucketCatalog {
  readonly reservation: BucketReservation
  readonly #deps: BucketRegistryDeps
  readonly #peers: BucketPeers
  readonly #finalizer: BucketFinalizer

  constructor(deps: BucketRegistryDeps) {
    super(deps.storage, deps.defaults)
    this.#deps = deps
    this.#peers = new BucketPeers(deps, this)
    this.#finalizer = new BucketFinalizer({ ...deps, catalog: this, peers: this.#peers })
    const parts = { catalog: this, peers: this.#peers, finalizer: this.#finalizer }
    this.reservation = new BucketReservation({ ...deps, ...parts })
  }

  /** The distinct replication factors of all buckets, the default included. */
  get replicationFactors(): readonly number[] {
    const configured = [...this.configured.values()].map(({ settings }) => settings.n)
    return [...new Set([this.#deps.defaults().n, ...configured])]
  }

  get hasDeletions(): boolean {
    return this.deletedNames > 0
  }

  /** Something in the bucket table that a node of feature level 0 would misread; undefined if there is nothing. */
  get newerFeature(): string | undefined {
    if (this.hasDeletions) return 'a deleted bucket'
    for (const { settings } of this.configured.values()) {
      const feature = policyOf(settings).feature ?? cacheSettingIn(settings)
      if (feature !== undefined) return feature
    }
    return undefined
  }

  /** See `ClusterView.settingsOf`. */
  settingsOf(stored: string): SettingsInForce {
    const resolved = this.resolve(stored)
    return this.isFinalized(resolved.bucket) ? resolved : { ...resolved, version: NOT_FINALIZED }
  }

  /** False while this node has an open promise for the bucket. */
  isFinalized(bucket: string): boolean {
    return this.#finalizer.isFinalized(bucket)
  }

  /** The listener runs when this node learns of a bucket's deletion or clearing, which may not be durable yet. */
  onDeleted(listener: (bucket: string) => void): void {
    this.onChange((bucket, before, after) => {
      if (after.generation > (before?.generation ?? 0)) listener(bucket)
    })
  }

  encode(): Buffer {
    return this.message
  }

  /** Handles a peer's table or protocol message and returns the reply. Throws `MalformedBytes`. */
  async answer(from: { readonly name: string } & Asker, bytes: Uint8Array): Promise<Buffer> {
    if (bytes[0] !== TABLE) return this.#finalizer.answer(from, bytes)
    this.mergeMessage(bytes)
    const table = this.message
    // The peer acts on the reply, so the table must be durable first.
    await this.synced()
    return table
  }

  tick(): Promise<void> {
    return this.#finalizer.tick()
  }

  /** Reserves the mode that this node was started with, if that is needed and every member can agree now. */
  async reserve(): Promise<void> {
    for (let attempt = 1; (await this.reservation.attempt()) && attempt < ATTEMPTS_MAX; attempt++)
      await this.#backOff(attempt)
  }

  delete(bucket: string, kind: 'delete' | 'clear', precondition?: BucketPrecondition): Promise<BucketDeletion> {
    const { membersBelow } = this.#deps
    const deps = { catalog: this, peers: this.#peers, reservation: this.reservation, membersBelow }
    return deleteBucket(deps, bucket, kind, precondition)
  }

  /**
   * Changes a bucket's settings. Members that change the same bucket concurrently back off and retry, each after a
   * different pause.
   */
  async change(
    bucket: string,
    changes: Partial<BucketSettings>,
    precondition?: BucketPrecondition,
  ): Promise<BucketChange> {
    for (let attempt = 1; ; attempt++) {
      // Checked before every attempt: a change that lost to a concurrent one must not be made again on top of it.
      const current = this.stateOf(bucket)
      if (precondition?.(current) === false) return { type: 'precondition-failed', current }
      const isFree = FIXED_SETTINGS.every((name) => !(name in changes) || changes[name] === current.settings[name])
      const outcome =
        precondition && isFree && !changesNothing(current, changes)
          ? await this.#changeAlone(bucket, changes, precondition)
          : await this.#change(bucket, changes, attempt > 1)
      if (outcome.type !== 'contended') return outcome
      if (attempt === ATTEMPTS_MAX) return { type: 'members-unreachable', members: outcome.members }
      await this.#backOff(attempt)
    }
  }

  /** Two changes under one precondition would merge, so each first makes sure that it is the only one. */
  async #changeAlone(
    bucket: string,
    changes: Partial<BucketSettings>,
    precondition: BucketPrecondition,
  ): Promise<BucketChange | Contended> {
    const subject = `configure ${bucket}`
    const { others, withdraw } = await this.#deps.intents.announce([subject])
    try {
      const isOvertaken = others.has(subject) || !precondition(this.stateOf(bucket))
      return isOvertaken
        ? { type: 'contended', members: this.#peers.others }
        : await this.#change(bucket, changes, true)
    } finally {
      await withdraw()
    }
  }

  #backOff(attempt: number): Promise<unknown> {
    const { clock, self } = this.#deps
    return sleep(clock, 1 + (hash64(self, BigInt(attempt)).lo % PAUSE_MS_MAX))
  }

  async #change(bucket: string, changes: Partial<BucketSettings>, isRetry: boolean): Promise<BucketChange | Contended> {
    const { settings: before, generation, revision } = this.entryOf(bucket)
    const settings: BucketSettings = { ...before, ...changes }
    const next = { settings, generation, revision: revision + 1 }
    const fixed = FIXED_SETTINGS.find((property) => settings[property] !== before[property])
    if (fixed !== undefined && revision > 0) return { type: 'bucket-fixed', property: fixed }
    // The caller has checked the changes only against the settings from before the concurrent change.
    const detail = isRetry ? whyContradictory(settings) : null
    if (detail !== null) return { type: 'contradictory', detail }
    const proposer = this.#finalizer.proposerOf(bucket)
    if (proposer !== undefined) return { type: 'contended', members: [proposer] }
    const isDeleted = (): boolean => this.generationOf(bucket) !== generation
    if (fixed !== undefined) {
      const refusal = await this.#finalizer.finalize(bucket, next)
      if (refusal && !isDeleted())
        return refusal.type === 'holds-keys' ? { type: 'bucket-fixed', property: fixed } : refusal
    } else {
      // Claim a reserved mode first, so that this change outranks the claim by a first write on another member.
      this.reservation.claim(storedNameOf(bucket, generation))
      const { clock, membersBelow } = this.#deps
      const entry = this.entryOf(bucket)
      const edited = membersBelow(EDITS_LEVEL).length === 0 && { edits: editsAfter(entry, changes, clock.now()) }
      if (!changesNothing(this.stateOf(bucket), changes))
        this.mergeEntry(bucket, { ...next, ...edited, revision: entry.revision + 1 })
    }
    await this.synced()
    const { others } = this.#peers
    await this.#peers.exchangeTables(others)
    const { settings: after } = this.entryOf(bucket)
    // Of two concurrent changes of a setting one wins, and a deletion wins over any. The loser is retried on top of it.
    const isLost = FREE_SETTINGS.some((property) => property in changes && after[property] !== settings[property])
    return isLost || isDeleted() ? { type: 'contended', members: others } : { type: 'ok', settings: after }
  }
}
