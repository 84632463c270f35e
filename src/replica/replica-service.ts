// The door of a replica: admits or refuses what a coordinator or a healing peer asks (is it built on my ring, my settings?), and
// routes it to the records or to the hints. The coordinator's own node comes through the same door, without the bytes.
// Invariant: a refused request leaves no trace; nothing is acknowledged that is news of a life whose news is over (core/membership/actor-epochs.ts).

import { DotSet } from '../core/causality/dot-set.ts'
import { EMPTY_KEY_STATE, mergeKeyStates, type KeyState } from '../core/causality/key-state.ts'
import type { BucketSettings } from '../core/membership/bucket-settings.ts'
import { type ClusterView, NOT_FINALIZED } from '../core/membership/cluster-view.ts'
import { replicationOf } from '../core/ring/partition.ts'
import type { RefusalReason } from '../protocol/messages.ts'
import type { Storage } from '../storage/storage.ts'
import type { KeyName, LocalRead, Replica, WriteOptions, WriteResult } from './replica.ts'
import type { PriorState } from './written.ts'

/** What a request was built on. */
export interface Basis {
  readonly membersDigest: string
  readonly settingsVersion: number
}

/** `budgetMs`: how long whoever asks waits for the sync. */
type AdmissionOptions = Pick<WriteOptions, 'intent' | 'durable' | 'budgetMs'>

export interface Hinted extends PriorState {
  readonly type: 'hinted'
  readonly durable: boolean
}

export type HintResult = Hinted | { readonly type: 'refused'; readonly reason: RefusalReason }

export type LocalReadResult =
  | ({
      readonly type: 'local-read'
      /** The part of the required context that is not known here. */
      readonly missing: DotSet
    } & LocalRead)
  | { readonly type: 'refused'; readonly reason: RefusalReason }

// Shared, since answers are never changed.
const NO_PRIOR_STATE: PriorState = { heldLive: false, siblings: 0 }
const NOTHING_MISSING: DotSet = DotSet.empty()

export class ReplicaService {
  readonly #clusterView: () => ClusterView | null
  readonly #replica: Replica
  readonly #storage: Storage
  readonly #serving: () => boolean

  constructor(deps: {
    clusterView: () => ClusterView | null
    replica: Replica
    storage: Storage
    serving: () => boolean
  }) {
    this.#clusterView = deps.clusterView
    this.#replica = deps.replica
    this.#storage = deps.storage
    this.#serving = deps.serving
  }

  /** `asker`: the member that asks. Its own context serves a home of the key as well as this one's would, at half the cost. */
  write(
    asker: string,
    name: KeyName,
    keyState: KeyState,
    basis: Basis,
    { intent, durable, budgetMs = Infinity, mergedAway }: AdmissionOptions & Pick<WriteOptions, 'mergedAway'>,
  ): WriteResult | Promise<WriteResult> {
    const admitted = this.#admit(name, basis)
    if (admitted.type === 'refused') return admitted
    const { settings, clusterView } = admitted
    const primaries = clusterView.ring.primaries(name.partition)
    if (!primaries.includes(clusterView.self)) return { type: 'refused', reason: 'not-home' }
    if (this.#isTooLate(name, keyState, intent, clusterView)) return { type: 'refused', reason: 'too-late' }
    return this.#replica.write(name, keyState, {
      intent,
      durable: durable && settings.durability === 'durable',
      budgetMs,
      conflict: settings.conflict,
      mergedAway,
      returnContext: asker === clusterView.self || !primaries.includes(asker),
      isFinalHandoff: intent === 'handoff' && clusterView.ring.isGoing(asker),
    })
  }

  /** Holds a view for an absent home: a client's only as far as the home would take it. */
  async hint(
    name: KeyName,
    keyState: KeyState,
    basis: Basis,
    target: string,
    { intent, durable, budgetMs }: AdmissionOptions,
  ): Promise<HintResult> {
    const admitted = this.#admit(name, basis)
    if (admitted.type === 'refused') return admitted
    if (!admitted.clusterView.ring.isPrimary(name.partition, target)) return { type: 'refused', reason: 'not-home' }
    // Whether what heals is news only a home can tell, by its clock; it does when the hint comes.
    if (intent === 'client' && this.#isTooLate(name, keyState, intent, admitted.clusterView))
      return { type: 'refused', reason: 'too-late' }
    if (this.#storage.isFull && keyState.versions.some(({ content }) => content !== null))
      return { type: 'refused', reason: 'storage-full' }
    const { hints } = this.#storage
    const { conflict } = admitted.settings
    let found = NO_PRIOR_STATE
    if (intent === 'client') {
      const held = hints.get(name).find((hint) => hint.target === target)?.keyState ?? EMPTY_KEY_STATE
      const beside = this.#replica.besideHeld(held, keyState, conflict)
      if (typeof beside === 'string') return { type: 'refused', reason: beside }
      found = beside
    }
    const added = hints.add(
      target,
      name,
      conflict,
      keyState,
      intent === 'client' ? Infinity : this.#replica.hintBytesMax,
    )
    if (!added.held) return { type: 'refused', reason: 'hints-full' }
    const result: HintResult = { type: 'hinted', durable: durable && this.#storage.durable, ...found }
    return durable ? this.#replica.waits.synced(added.lsn, result, budgetMs) : result
  }

  /** As a home: the record. */
  localRead(
    name: KeyName,
    basis: Basis,
    mustInclude: DotSet | null,
    budgetMs?: number,
  ): LocalReadResult | Promise<LocalReadResult> {
    const admitted = this.#admit(name, basis)
    if (admitted.type === 'refused') return admitted
    if (!admitted.clusterView.ring.isPrimary(name.partition, admitted.clusterView.self))
      return { type: 'refused', reason: 'not-home' }
    const localRead = this.#replica.localRead(name, admitted.settings.durability === 'durable', budgetMs)
    // Of the same moment as the view: what comes while that is synced is not in it.
    const missing = mustInclude === null ? NOTHING_MISSING : this.#replica.missing(name, mustInclude)
    return localRead instanceof Promise
      ? localRead.then((seen) => localReadResult(seen, missing))
      : localReadResult(localRead, missing)
  }

  /** Of whatever was found here: tells it once all that it rests on is durable. */
  synced<T>(found: T, budgetMs: number): Promise<T> {
    return this.#replica.waits.synced(this.#storage.lastLsn, found, budgetMs)
  }

  /** As a fallback: the union of the hints held for the key, or null where there is none. */
  async readHints(
    name: KeyName,
    basis: Basis,
    mustInclude: DotSet | null,
    budgetMs?: number,
  ): Promise<LocalReadResult> {
    const admitted = this.#admit(name, basis)
    if (admitted.type === 'refused') return admitted
    const hints = this.#storage.hints.get(name)
    if (hints.length === 0) return localReadResult(NO_HINTS, mustInclude ?? NOTHING_MISSING)
    const keyState = hints.reduce((union, hint) => mergeKeyStates(union, hint.keyState, hint.conflict), EMPTY_KEY_STATE)
    const localRead = localReadResult(
      { ...NO_HINTS, keyState },
      mustInclude?.subtract(keyState.seen) ?? NOTHING_MISSING,
    )
    if (admitted.settings.durability !== 'durable') return localRead
    return this.#replica.waits.synced(this.#storage.lastLsn, localRead, budgetMs)
  }

  /**
   * A client's write under a life that is over was lost on its way, and everybody has given it up. What heals may bring what all homes know,
   * or nobody will miss; but while they make sure of that, no news.
   */
  #isTooLate(
    { partition }: KeyName,
    { versions }: KeyState,
    intent: WriteOptions['intent'],
    { epochBounds }: ClusterView,
  ): boolean {
    for (const { dot } of versions) {
      if (dot.actor > epochBounds.written) continue
      if (intent === 'client') return true
      const isStabilizing = dot.actor <= epochBounds.delivered && dot.actor > epochBounds.retired
      if (isStabilizing && !this.#storage.clockOf(partition).has(dot)) return true
    }
    return false
  }

  #admit(
    name: KeyName,
    basis: Basis,
  ):
    | { type: 'admitted'; clusterView: ClusterView; settings: BucketSettings }
    | { type: 'refused'; reason: RefusalReason } {
    const clusterView = this.#clusterView()
    // Who asks knows that this node is a member, and it has not heard so yet: with this refusal it does, and is asked again.
    if (!clusterView) return { type: 'refused', reason: 'stale-members' }
    if (!this.#serving()) return { type: 'refused', reason: 'not-serving' }
    if (this.#replica.isLeaving(name.partition)) return { type: 'refused', reason: 'not-serving' }
    if (basis.membersDigest !== clusterView.membersDigest) return { type: 'refused', reason: 'stale-members' }
    const { settings, version } = clusterView.settingsOf(name.bucket)
    if (
      version === NOT_FINALIZED ||
      basis.settingsVersion !== version ||
      settings.n !== replicationOf(name.partition)
    ) {
      return { type: 'refused', reason: 'stale-settings' }
    }
    // Also keeps partitions that do not exist from whoever asks below. What is stored there passed by here when it came: no key moves.
    if (
      !this.#storage.memtable.has(name.partition, name.bucket, name.key) &&
      clusterView.ring.partitionIdOf(name.bucket, name.key, settings.n) !== name.partition
    ) {
      return { type: 'refused', reason: 'not-home' }
    }
    return { type: 'admitted', clusterView, settings }
  }
}

const NO_HINTS: LocalRead = { keyState: null, bootstrapping: false, predatesMove: false }

function localReadResult({ keyState, bootstrapping, predatesMove }: LocalRead, missing: DotSet): LocalReadResult {
  return { type: 'local-read', keyState, bootstrapping, predatesMove, missing }
}
