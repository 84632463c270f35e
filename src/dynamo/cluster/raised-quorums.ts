// Remembers the earlier `w` of each bucket whose `w` was raised.
//
// Raising `w` copies nothing. A write that was strict under the lower one may still be on a single member, and a member
// that is cut off goes on acknowledging such writes. So a removal counts the lower `w` until every member has the change
// and has synced since (node/membership/quorum-catch-up.ts). A node that joined later, or missed both changes, never
// knew the lower `w`, so a removal also asks the others for theirs.

import type { BucketEntry } from '../../core/membership/bucket-entries.ts'
import { type BucketSettings, DEFAULT_BUCKET, type Level } from '../../core/membership/bucket-settings.ts'
import { lowerLevelsAfter } from '../../core/quorum/level.ts'
import { reportIfBug } from '../../errors.ts'
import type { FeatureSupport } from '../../support/protocol/feature-support.ts'
import type { WriteQuorum } from '../../support/protocol/removal-messages.ts'
import type { Peers } from '../link/peers.ts'
import { type Storage, tryToStore } from '../storage/storage.ts'
import type { BucketRegistry } from './bucket-registry.ts'

/** Followed by the bucket's name; the value is the list of its lower levels as JSON. */
const CATALOG_PREFIX = 'lower-w/'

export interface RaisedQuorumsDeps {
  readonly storage: Storage
  readonly peers: Peers
  readonly buckets: BucketRegistry
  readonly featureLevels: FeatureSupport
  readonly budgetMs: number
}

export interface CountedSettings {
  /** The settings in use, followed by one for each lower `w` that still counts. */
  readonly buckets: readonly BucketSettings[]
  readonly hasLowerW: boolean
  readonly hasHeardAll: boolean
}

export class RaisedQuorums {
  readonly #deps: RaisedQuorumsDeps
  /** By bucket. */
  readonly #lower = new Map<string, readonly Level[]>()
  #raises = 0

  constructor(deps: RaisedQuorumsDeps) {
    this.#deps = deps
    for (const key of deps.storage.catalogNames(CATALOG_PREFIX))
      this.#lower.set(key.slice(CATALOG_PREFIX.length), JSON.parse(deps.storage.catalogText(key) ?? '') as Level[])
    deps.buckets.onChange((bucket, before, after) => this.#noteChange(bucket, before, after))
  }

  /** Rises whenever this node learns of another `w` of a bucket that has a lower one. */
  get raises(): number {
    return this.#raises
  }

  /** The distinct lower quorums that this node remembers. */
  get lower(): readonly WriteQuorum[] {
    const quorums = new Map<string, WriteQuorum>()
    for (const [bucket, levels] of this.#lower) {
      const { n } = this.#deps.buckets.entryOf(bucket).settings
      for (const w of levels) quorums.set(`${n} ${w}`, { n, w })
    }
    return [...quorums.values()]
  }

  /** What a removal must count, according to this node and these members. */
  async settingsToCount(members: readonly string[]): Promise<CountedSettings> {
    const { peers, buckets, featureLevels, budgetMs } = this.#deps
    const asked = members.filter((member) => featureLevels.advertises(member, 'lower-quorums'))
    const answers = await Promise.all(
      asked.map((member) => peers.request(member, { type: 'lower-quorums' }, { budgetMs }).catch(reportIfBug)),
    )
    const replies = answers.flatMap((answer) => (answer?.reply.type === 'lower-quorums' ? [answer.reply] : []))
    const lower = [...this.lower, ...replies.flatMap(({ quorums }) => quorums)]
    return {
      buckets: [...buckets.settingsInUse, ...lower.map((quorum) => ({ ...DEFAULT_BUCKET, ...quorum }))],
      hasLowerW: lower.length > 0,
      hasHeardAll: replies.length === asked.length,
    }
  }

  forgetAll(): void {
    for (const bucket of this.#lower.keys()) this.#set(bucket, [])
  }

  #noteChange(bucket: string, before: BucketEntry | undefined, { settings, generation }: BucketEntry): void {
    // A new generation has none of the old writes, and the `w` of an unconfigured bucket always counts.
    if (before?.generation !== generation || before.revision === 0) return this.#set(bucket, [])
    if (before.settings.w === settings.w) return
    this.#raises++
    this.#set(bucket, lowerLevelsAfter(this.#lower.get(bucket) ?? [], before.settings.w, settings))
  }

  #set(bucket: string, levels: readonly Level[]): void {
    if (levels.length > 0) this.#lower.set(bucket, levels)
    else if (!this.#lower.delete(bucket)) return
    const bytes = levels.length > 0 ? Buffer.from(JSON.stringify(levels)) : null
    tryToStore(() => this.#deps.storage.setCatalog(CATALOG_PREFIX + bucket, bytes))
  }
}
