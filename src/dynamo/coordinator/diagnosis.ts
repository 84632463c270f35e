// Works out why a request missed its quorum, and which lower quorum it could meet now. A round gives up as soon as it
// cannot succeed, so its answers are incomplete. The state of this node's links fills the gaps.

import type { Level } from '../../core/membership/bucket-settings.ts'
import { type ClusterView, NOT_FINALIZED } from '../../core/membership/cluster-view.ts'
import { readGuarantee } from '../../core/quorum/guarantee.ts'
import { effectiveQuorum } from '../../core/quorum/level.ts'
import { conditionOfAnswer, countUp, type ReplicaCondition } from '../../core/quorum/replica-condition.ts'
import { partitionId } from '../../core/ring/partition.ts'
import { type Call, isWrite, optionsAt } from './calls.ts'
import type {
  Diagnosis,
  ListingShortfall,
  ListOptions,
  LowerQuorums,
  PutOptions,
  QuorumNotMet,
  ReadPurpose,
  ReplicaAnswer,
  StorageFull,
} from './operations.ts'
import { type KeyPlan, planFor } from './plan.ts'
import { primaryBudgetMs } from './replicas/forwarding.ts'
import type { Replicas } from './replicas/replicas.ts'

export interface DiagnosisDeps {
  readonly clusterView: () => ClusterView | null
  readonly replicas: Pick<Replicas, 'reachable' | 'hedges' | 'full'>
}

type MissedQuorum = QuorumNotMet | StorageFull | ListingShortfall

type Layout = Pick<Diagnosis, 'required' | 'primaries'>

type ConditionOf = (member: string) => ReplicaCondition

/** The writes that a key remembers by their idempotency key outside atomic buckets. */
const REMEMBERED: ReadonlySet<Call['method']> = new Set(['put', 'increment', 'update'])

/** Undefined if the cluster has changed so that the request has no plan any more. */
export function diagnose(
  deps: DiagnosisDeps,
  call: Call,
  at: number,
  failure: MissedQuorum,
  leftMs: number,
): Diagnosis | undefined {
  const view = deps.clusterView()
  if (view === null) return undefined
  // A forwarded request ends a little before its caller's deadline.
  const { timeoutMs } = call.options
  const hasTimedOut = leftMs <= timeoutMs - primaryBudgetMs(timeoutMs)
  const conditionOf = conditionsOf(deps, failure.replicas, hasTimedOut)
  if ('partition' in failure) return ofListing(view, call.options as ListOptions, failure, conditionOf, hasTimedOut)
  const plan = planFor(view, optionsAt(call, at) as PutOptions, 0)
  return 'badQuorum' in plan ? undefined : ofKey(plan, call, failure, conditionOf, hasTimedOut)
}

function conditionsOf(
  { replicas }: DiagnosisDeps,
  answers: readonly ReplicaAnswer[],
  hasTimedOut: boolean,
): ConditionOf {
  return (member) => {
    if (!replicas.reachable(member)) return 'unreachable'
    const answer = answers.find(({ node }) => node === member)?.answer ?? 'not-asked'
    const reported = conditionOfAnswer(answer)
    // A round that has run out of time sends nothing more, and notes that as `unreachable`.
    if (reported !== 'up' && !(reported === 'unreachable' && hasTimedOut)) return reported
    if (replicas.hedges.silent.has(member) || (answer === 'in-flight' && hasTimedOut)) return 'silent'
    return replicas.full.has(member) ? 'full' : 'up'
  }
}

function ofKey(
  plan: KeyPlan,
  call: Call,
  failure: QuorumNotMet | StorageFull,
  anyConditionOf: ConditionOf,
  hasTimedOut: boolean,
): Diagnosis {
  const { method } = call
  const isAtomic = plan.settings.conflict === 'atomic'
  const step = failure.type === 'storage-full' ? 'write' : failure.operation
  const requiredToWrite = isAtomic ? effectiveQuorum('quorum', plan.n) : plan.w
  const required = failure.type === 'storage-full' ? requiredToWrite : failure.required
  const needsRoom = isWrite(call) && method !== 'delete'
  const conditionOf: ConditionOf = (member) => {
    const condition = anyConditionOf(member)
    return condition === 'full' && !needsRoom ? 'up' : condition
  }
  const describe = (members: readonly string[], alsoUsable: ReplicaCondition = 'up'): Diagnosis['primaries'] =>
    members.map((node) => ({ node, condition: conditionOf(node) === alsoUsable ? 'up' : conditionOf(node) }))
  const count = (members: readonly string[], alsoUsable?: ReplicaCondition): number =>
    countUp(describe(members, alsoUsable))
  /** During a membership change, the step needs a quorum in both ring layouts. */
  const weakestLayout = (othersRequired: number, alsoUsable?: ReplicaCondition): Layout => {
    const own = { required, primaries: describe(plan.primaries, alsoUsable) }
    if (plan.others === null) return own
    const other = { required: othersRequired, primaries: describe(plan.others.primaries, alsoUsable) }
    return countUp(other.primaries) - other.required < countUp(own.primaries) - required ? other : own
  }
  const takesIdempotencyKey = isAtomic || (REMEMBERED.has(method) && !('lease' in plan.options))
  const common = { step, hasTimedOut, takesIdempotencyKey } as const

  if (isAtomic || method === 'renewLease') {
    // The key that stopped a transaction need not be its first.
    const layout =
      method === 'transact' && failure.replicas.length > 1
        ? { required, primaries: describe(failure.replicas.map(({ node }) => node)) }
        : weakestLayout(isAtomic ? effectiveQuorum('quorum', plan.others?.primaries.length ?? plan.n) : 0)
    return { ...common, ...layout, readsFor: null, usable: countUp(layout.primaries), lower: 'fixed' }
  }

  // A fallback knows only the writes that it holds as hints, so no read can rely on one.
  const readers = count(plan.primaries, 'full')
  // A touch takes no hints, and only a primary replica can add to a counter.
  const takesHints = plan.sloppy && method !== 'touch' && (method !== 'increment' || count(plan.primaries) > 0)
  const standIns = takesHints ? count(plan.fallbacks) : 0
  const layouts = plan.others === null ? [plan.primaries] : [plan.primaries, plan.others.primaries]
  const writers = Math.min(plan.n, ...layouts.map((primaries) => count(primaries, 'rebuilding') + standIns))
  // A forwarded increment reports the failure of its read as that of the write.
  const reads = step === 'read' || (method === 'increment' && 'precondition' in plan.options)
  const r = reads ? Math.min(plan.r, readers) : plan.r
  // A touch reads as many replicas as it writes.
  const w = isWrite(call) ? Math.min(plan.w, writers, method === 'touch' ? readers : Infinity) : plan.w
  const isLower = (r < plan.r || w < plan.w) && r > 0 && w > 0
  const lowerRead = r < plan.r && lowerR(r, plan.n, plan.earlierW ?? plan.settings.w)
  const layout =
    step === 'read'
      ? { required, primaries: describe(plan.primaries, 'full') }
      : weakestLayout(plan.others?.w ?? 0, reads || method === 'touch' ? 'up' : 'rebuilding')
  return {
    ...common,
    ...layout,
    readsFor: step === 'read' && isWrite(call) ? purposeOfRead(method, plan.options as PutOptions) : null,
    usable: countUp(layout.primaries) + (reads ? 0 : standIns),
    lower: isLower ? { ...lowerRead, ...(w < plan.w && { w }) } : 'none',
  }
}

/** `r` is the number of primary replicas that can answer. */
function lowerR(r: number, n: number, bucketW: Level): LowerQuorums {
  const facts = { n, requestR: r, primariesCounted: r, primariesHolding: r, fallbackCount: 0 }
  return { r, isReadStrict: readGuarantee({ ...facts, bucketW: effectiveQuorum(bucketW, n) }) === 'strict' }
}

function purposeOfRead(method: Call['method'], { precondition, context, lease }: PutOptions): ReadPurpose {
  if (precondition !== undefined || lease !== undefined) return 'condition'
  if (method === 'put') return context === 'latest' ? 'overwrite' : 'retry'
  return method === 'delete' ? 'delete' : 'change'
}

function ofListing(
  { ring, settingsOf }: ClusterView,
  { bucket, forDeletion }: ListOptions,
  { partition, required }: ListingShortfall,
  anyConditionOf: ConditionOf,
  hasTimedOut: boolean,
): Diagnosis {
  const { settings, version, earlierW } = settingsOf(bucket)
  const conditionOf: ConditionOf = (member) => {
    const condition =
      version === NOT_FINALIZED && anyConditionOf(member) === 'up' ? 'unsettled' : anyConditionOf(member)
    return condition === 'full' ? 'up' : condition
  }
  const readersOf = (at: number): readonly string[] => ring.quorumsOf(partitionId(at, settings.n)).readers
  const usableIn = (at: number): number => readersOf(at).filter((member) => conditionOf(member) === 'up').length
  // The listing must get through every partition, so the one with the fewest replicas decides.
  let worst = partition
  for (let at = 0; at < ring.partitions; at++) if (usableIn(at) < usableIn(worst)) worst = at
  const r = usableIn(worst)
  const lower = r > 0 && r < required ? lowerR(r, readersOf(worst).length, earlierW ?? settings.w) : 'none'
  return {
    step: 'read',
    readsFor: null,
    required,
    primaries: readersOf(worst).map((node) => ({ node, condition: conditionOf(node) })),
    usable: r,
    hasTimedOut,
    takesIdempotencyKey: false,
    lower: settings.conflict === 'atomic' || forDeletion !== undefined ? 'fixed' : lower,
  }
}
