// What one request on a key means on this ring under this bucket's settings: homes, fallbacks, resolved R and W, deadline.
// Computed once, at the start, from the directory; pure but for the deadline's "now", which is passed in.

import type { Level, BucketSettings } from '../core/membership/bucket-settings.ts'
import { type ClusterView, NOT_FINALIZED } from '../core/membership/cluster-view.ts'
import { effectiveQuorum, resolveQuorum } from '../core/quorum/level.ts'
import type { Ring } from '../core/ring/ring.ts'
import type { KeyName } from '../replica/replica.ts'
import type { KeyOptions, Receipt } from './operations.ts'

export interface Plan {
  readonly name: KeyName
  readonly options: KeyOptions
  readonly settings: BucketSettings
  readonly settingsVersion: number
  readonly self: string
  readonly ring: Ring
  /** N in force. */
  readonly n: number
  /** Who answers reads. */
  readonly primaries: readonly string[]
  /** Who takes writes: the homes, and where homes move, the others-to-be (or that were). */
  readonly writeTargets: readonly string[]
  readonly fallbacks: readonly string[]
  /** Null: homes do not move. */
  readonly others: OtherPrimaries | null
  /** The request's. */
  readonly r: number
  readonly w: number
  /** The bucket's. */
  readonly bucketR: number
  readonly bucketW: number
  readonly sloppy: boolean
  /** Monotonic. */
  readonly deadlineAt: number
  /** How long a read waits for homes to take what it found at others. Monotonic. */
  readonly writeBackUntil: number
  /** A client is shown what is read, or a write is judged by it. What is only good to know nobody need find again. */
  readonly isBinding: boolean
}

/** The homes of the other placement while members come or go, by the same levels. */
export interface OtherPrimaries {
  readonly primaries: readonly string[]
  readonly r: number
  readonly w: number
  readonly bucketR: number
  readonly bucketW: number
}

/** A string says which level cannot be. */
export function planFor(
  clusterView: ClusterView,
  options: KeyOptions,
  monotonicNow: number,
): Plan | { readonly badQuorum: string; readonly receipt: Receipt } {
  const { ring, self } = clusterView
  const { settings, version: settingsVersion } = clusterView.settingsOf(options.bucket)
  const partition = ring.partitionIdOf(options.bucket, options.key, settings.n)
  const { readers: primaries, others } = ring.quorumsOf(partition)
  const n = primaries.length
  const bucketR = effectiveQuorum(settings.r, n)
  const bucketW = effectiveQuorum(settings.w, n)
  const level = (asked: Level | undefined, byDefault: number): number | 'bad-quorum' =>
    asked === undefined ? byDefault : resolveQuorum(asked, n)
  const r = level(options.r, bucketR)
  const w = level(options.w, bucketW)
  if (r === 'bad-quorum' || w === 'bad-quorum') {
    const [which, asked] = r === 'bad-quorum' ? ['R', options.r] : ['W', options.w]
    const receipt: Receipt = {
      n,
      required: 0,
      replied: 0,
      hinted: 0,
      durable: 0,
      guarantee: 'eventual',
      node: self,
      ring: ring.version,
    }
    return { badQuorum: `${which}=${asked} was asked for, and ${n} replicas are in force`, receipt }
  }
  const deadlineAt = monotonicNow + options.timeoutMs
  return {
    name: { partition, bucket: options.bucket, key: options.key },
    options,
    settings,
    settingsVersion,
    self,
    ring,
    n,
    primaries,
    writeTargets: ring.primaries(partition),
    others: others && otherPrimaries(others, options, settings),
    fallbacks: ring.fallbacks(partition),
    r,
    w,
    bucketR,
    bucketW,
    sloppy: options.sloppy ?? settings.sloppy,
    deadlineAt,
    writeBackUntil: deadlineAt,
    isBinding: true,
  }
}

/** A level that these cannot give is all of them: whoever asked was answered by the number of those who answer reads. */
function otherPrimaries(primaries: readonly string[], { r, w }: KeyOptions, settings: BucketSettings): OtherPrimaries {
  const n = primaries.length
  const bucketR = effectiveQuorum(settings.r, n)
  const bucketW = effectiveQuorum(settings.w, n)
  return {
    primaries,
    bucketR,
    bucketW,
    r: r === undefined ? bucketR : effectiveQuorum(r, n),
    w: w === undefined ? bucketW : effectiveQuorum(w, n),
  }
}

/** The read that a write stands on: a home that takes nothing (its disk is full, say) must leave that its time. */
export function asBase(plan: Plan, monotonicNow: number): Plan {
  return { ...plan, writeBackUntil: monotonicNow + Math.max(0, plan.deadlineAt - monotonicNow) / 2 }
}

/** A write that the request did not ask for: to the bucket's W of primaries, whatever the request's own level is. */
export function atBucketW(plan: Plan): Plan {
  const options = { ...plan.options, w: plan.settings.w, sloppy: false }
  const others = plan.others && { ...plan.others, w: plan.others.bucketW }
  return { ...plan, options, others, w: plan.bucketW, sloppy: false }
}

/** On the word of R homes: a stand-in knows little of a key. */
export function byPrimaries(plan: Plan): Plan {
  return plan.sloppy ? { ...plan, sloppy: false } : plan
}

/**
 * The same request under the settings and the ring of now; the same plan while they are the same. This node may have heard of a change only
 * when others refused what it asked on the old ones: what was then asked anew must be judged anew.
 */
export function planAgain(plan: Plan, clusterView: ClusterView | null): Plan {
  const version = clusterView?.settingsOf(plan.name.bucket).version ?? NOT_FINALIZED
  if (!clusterView || version === NOT_FINALIZED) return plan
  if (version === plan.settingsVersion && clusterView.ring === plan.ring) return plan
  const again = planFor(clusterView, plan.options, plan.deadlineAt - plan.options.timeoutMs)
  return 'badQuorum' in again ? plan : again
}

export function receiptOf(
  plan: Plan,
  required: number,
  facts: Pick<Receipt, 'replied' | 'hinted' | 'durable' | 'guarantee'>,
): Receipt {
  return { n: plan.n, required, ...facts, node: plan.self, ring: plan.ring.version }
}
