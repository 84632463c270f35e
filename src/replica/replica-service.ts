// The door of a replica: admits or refuses what a coordinator or a healing peer asks (is it built on my ring, my settings?), and
// routes it to the records or to the hints. The coordinator's own node comes through the same door, without the bytes.
// Invariant: a refused request leaves no trace; nothing is acknowledged that is news of a life whose news is over (core/membership/eras.ts).

import { DotSet } from '../core/causality/dot-set.ts'
import { EMPTY_VIEW, mergeViews, type View } from '../core/causality/view.ts'
import type { BucketSettings } from '../core/membership/bucket-settings.ts'
import { type Directory, UNSETTLED } from '../core/membership/directory.ts'
import { replicationOf } from '../core/ring/partition.ts'
import type { RefusalReason } from '../protocol/messages.ts'
import type { Storage } from '../storage/storage.ts'
import type { KeyName, Look, Replica, WriteOptions, WriteResult } from './replica.ts'
import type { Found } from './written.ts'

/** What a request was built on. */
export interface Basis {
  readonly membersDigest: string
  readonly settingsVersion: number
}

/** `budgetMs`: how long whoever asks waits for the sync. */
type DoorOptions = Pick<WriteOptions, 'intent' | 'durable' | 'budgetMs'>

export interface Hinted extends Found {
  readonly type: 'hinted'
  readonly durable: boolean
}

export type HintResult = Hinted | { readonly type: 'refused'; readonly reason: RefusalReason }

export type LookResult =
  | ({
      readonly type: 'look'
      /** The part of the required context that is not known here. */
      readonly missing: DotSet
    } & Look)
  | { readonly type: 'refused'; readonly reason: RefusalReason }

// Shared, since answers are never changed.
const NOTHING_FOUND: Found = { heldLive: false, siblings: 0 }
const NOTHING_MISSING: DotSet = DotSet.empty()

export class ReplicaService {
  readonly #directory: () => Directory | null
  readonly #replica: Replica
  readonly #storage: Storage
  readonly #serving: () => boolean

  constructor(parts: {
    directory: () => Directory | null
    replica: Replica
    storage: Storage
    serving: () => boolean
  }) {
    this.#directory = parts.directory
    this.#replica = parts.replica
    this.#storage = parts.storage
    this.#serving = parts.serving
  }

  /** `asker`: the member that asks. Its own context serves a home of the key as well as this one's would, at half the cost. */
  write(
    asker: string,
    name: KeyName,
    view: View,
    basis: Basis,
    { intent, durable, budgetMs = Infinity, mergedAway }: DoorOptions & Pick<WriteOptions, 'mergedAway'>,
  ): WriteResult | Promise<WriteResult> {
    const admitted = this.#admit(name, basis)
    if (admitted.type === 'refused') return admitted
    const { settings, directory } = admitted
    const homes = directory.ring.homes(name.partition)
    if (!homes.includes(directory.self)) return { type: 'refused', reason: 'not-home' }
    if (this.#isTooLate(name, view, intent, directory)) return { type: 'refused', reason: 'too-late' }
    return this.#replica.write(name, view, {
      intent,
      durable: durable && settings.durability === 'durable',
      budgetMs,
      conflict: settings.conflict,
      mergedAway,
      tellContext: asker === directory.self || !homes.includes(asker),
      isLastChance: intent === 'handoff' && directory.ring.isGoing(asker),
    })
  }

  /** Holds a view for an absent home: a client's only as far as the home would take it. */
  async hint(
    name: KeyName,
    view: View,
    basis: Basis,
    target: string,
    { intent, durable, budgetMs }: DoorOptions,
  ): Promise<HintResult> {
    const admitted = this.#admit(name, basis)
    if (admitted.type === 'refused') return admitted
    if (!admitted.directory.ring.isHome(name.partition, target)) return { type: 'refused', reason: 'not-home' }
    // Whether what heals is news only a home can tell, by its clock; it does when the hint comes.
    if (intent === 'client' && this.#isTooLate(name, view, intent, admitted.directory))
      return { type: 'refused', reason: 'too-late' }
    if (this.#storage.isFull && view.versions.some(({ content }) => content !== null))
      return { type: 'refused', reason: 'storage-full' }
    const { hints } = this.#storage
    const { conflict } = admitted.settings
    let found = NOTHING_FOUND
    if (intent === 'client') {
      const held = hints.get(name).find((hint) => hint.target === target)?.view ?? EMPTY_VIEW
      const beside = this.#replica.besideHeld(held, view, conflict)
      if (typeof beside === 'string') return { type: 'refused', reason: beside }
      found = beside
    }
    const added = hints.add(target, name, conflict, view, intent === 'client' ? Infinity : this.#replica.hintBytesMax)
    if (!added.held) return { type: 'refused', reason: 'hints-full' }
    const result: HintResult = { type: 'hinted', durable: durable && this.#storage.durable, ...found }
    return durable ? this.#replica.waits.synced(added.lsn, result, budgetMs) : result
  }

  /** As a home: the record. */
  look(name: KeyName, basis: Basis, mustInclude: DotSet | null, budgetMs?: number): LookResult | Promise<LookResult> {
    const admitted = this.#admit(name, basis)
    if (admitted.type === 'refused') return admitted
    if (!admitted.directory.ring.isHome(name.partition, admitted.directory.self))
      return { type: 'refused', reason: 'not-home' }
    const look = this.#replica.look(name, admitted.settings.durability === 'durable', budgetMs)
    // Of the same moment as the view: what comes while that is synced is not in it.
    const missing = mustInclude === null ? NOTHING_MISSING : this.#replica.missing(name, mustInclude)
    return look instanceof Promise ? look.then((seen) => looked(seen, missing)) : looked(look, missing)
  }

  /** Of whatever was found here: tells it once all that it rests on is durable. */
  synced<T>(found: T, budgetMs: number): Promise<T> {
    return this.#replica.waits.synced(this.#storage.lastLsn, found, budgetMs)
  }

  /** As a fallback: the union of the hints held for the key, or null where there is none. */
  async lookAtHints(name: KeyName, basis: Basis, mustInclude: DotSet | null, budgetMs?: number): Promise<LookResult> {
    const admitted = this.#admit(name, basis)
    if (admitted.type === 'refused') return admitted
    const hints = this.#storage.hints.get(name)
    if (hints.length === 0) return looked(NO_HINTS, mustInclude ?? NOTHING_MISSING)
    const view = hints.reduce((union, hint) => mergeViews(union, hint.view, hint.conflict), EMPTY_VIEW)
    const look = looked({ ...NO_HINTS, view }, mustInclude?.subtract(view.seen) ?? NOTHING_MISSING)
    if (admitted.settings.durability !== 'durable') return look
    return this.#replica.waits.synced(this.#storage.lastLsn, look, budgetMs)
  }

  /**
   * A client's write under a life that is over was lost on its way, and everybody has given it up. What heals may bring what all homes know,
   * or nobody will miss; but while they make sure of that, no news.
   */
  #isTooLate({ partition }: KeyName, { versions }: View, intent: WriteOptions['intent'], { ages }: Directory): boolean {
    for (const { dot } of versions) {
      if (dot.life > ages.written) continue
      if (intent === 'client') return true
      const isSettling = dot.life <= ages.delivered && dot.life > ages.closed
      if (isSettling && !this.#storage.clockOf(partition).has(dot)) return true
    }
    return false
  }

  #admit(
    name: KeyName,
    basis: Basis,
  ): { type: 'admitted'; directory: Directory; settings: BucketSettings } | { type: 'refused'; reason: RefusalReason } {
    const directory = this.#directory()
    // Who asks knows that this node is a member, and it has not heard so yet: with this refusal it does, and is asked again.
    if (!directory) return { type: 'refused', reason: 'stale-members' }
    if (!this.#serving()) return { type: 'refused', reason: 'not-serving' }
    if (this.#replica.isLeaving(name.partition)) return { type: 'refused', reason: 'not-serving' }
    if (basis.membersDigest !== directory.membersDigest) return { type: 'refused', reason: 'stale-members' }
    const { settings, version } = directory.settingsOf(name.bucket)
    if (version === UNSETTLED || basis.settingsVersion !== version || settings.n !== replicationOf(name.partition)) {
      return { type: 'refused', reason: 'stale-settings' }
    }
    // Also keeps partitions that do not exist from whoever asks below. What is stored there passed by here when it came: no key moves.
    if (
      !this.#storage.memtable.has(name.partition, name.bucket, name.key) &&
      directory.ring.partitionIdOf(name.bucket, name.key, settings.n) !== name.partition
    ) {
      return { type: 'refused', reason: 'not-home' }
    }
    return { type: 'admitted', directory, settings }
  }
}

const NO_HINTS: Look = { view: null, filling: false, predatesMove: false }

function looked({ view, filling, predatesMove }: Look, missing: DotSet): LookResult {
  return { type: 'look', view, filling, predatesMove, missing }
}
