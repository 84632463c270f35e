// Checks the refusals of full buckets and standbys. G10: no replica and no hint ever has a write that was refused, unless
// another of its attempts may have been applied. `disks/intact.ts` and `listing.ts` check that no client is shown one.
//
// A request is also judged by the settings that its coordinator had from its start to its end, since a member that has
// missed a change may go by the earlier ones. The size at which a bucket is full is approximate, and is not checked.

import type { Failure, KeyOptions } from '../../../dynamo/coordinator/operations.ts'
import type { KeyHistory, WriteRecord } from '../../evidence/history.ts'
import { recordAt } from '../../evidence/holdings.ts'
import type { Observed, ObservedFailure, ObservedWrite } from '../../evidence/observed-operation.ts'
import { tally, type World } from '../../world.ts'

const REFUSALS: ReadonlySet<string> = new Set<Failure['type']>(['bucket-full', 'standby', 'not-standby'])

export class RefusalChecker {
  readonly #world: World
  readonly #refused = new Map<WriteRecord, KeyHistory>()
  /** The buckets whose last PUT got `bucket-full`. */
  readonly #full = new Set<string>()

  constructor(world: World) {
    this.#world = world
  }

  failed(failure: ObservedFailure): void {
    const { key, kind, host, write, options, outcome, admission } = failure
    if (!REFUSALS.has(outcome.type)) return
    const { violations } = this.#world
    const isFull = outcome.type === 'bucket-full'
    if (isFull) this.#full.add(key.bucket)
    if (write) {
      violations.judges('G10 refused writes', write.fate !== 'void' && 'another attempt may have been applied')
      this.#refused.set(write, key)
    }
    const isWrong = isFull
      ? kind !== 'put' || (admission !== undefined && !(admission.mayBeFull && admission.wasFoundFull))
      : (refusalOf(failure, options) ?? outcome.type) !== outcome.type
    if (isWrong) violations.add('refusals', `${host} refuses a ${kind} of ${key.name} as ${outcome.type} for no reason`)
  }

  written(observed: ObservedWrite): void {
    const { key, host, options, outcome } = observed
    const { operations, violations } = this.#world
    if (options.mirrorEpoch !== undefined) tally(operations, 'write of a mirror')
    if (outcome.type === 'stored') this.#full.delete(key.bucket)
    else if (this.#full.has(key.bucket)) tally(operations, 'delete in a full bucket')
    const refusal = refusalOf(observed, options) ?? 'none'
    if (refusal !== 'none')
      violations.add('refusals', `${host} acknowledges a write of ${key.name} that it must refuse as ${refusal}`)
  }

  tick(): void {
    const { cluster, violations } = this.#world
    for (const [write, key] of this.#refused) {
      // The history has every attempt that a coordinator has sent.
      if (write.fate !== 'void' || write.attempts.size === 0) continue
      for (const { name, node } of cluster.hosts) {
        const storage = node?.components?.storage
        if (!storage) continue
        const hinted = storage.hints.get(key).flatMap(({ keyState }) => keyState.versions)
        const held = [...(recordAt(storage, key)?.versions ?? []), ...hinted]
        if (!held.some((version) => key.writeOf(version) === write)) continue
        violations.add('G10', `${name} holds ${write.id} of ${key.name}, which was refused`)
        this.#refused.delete(write)
      }
    }
  }
}

/** Counts a refusal in a workload whose own checker judges the writes that were not applied. */
export function countRefusal({ operations }: World, bucket: string, outcome: { readonly type: string } | null): void {
  if (outcome && REFUSALS.has(outcome.type)) tally(operations, `${bucket} refusal ${outcome.type}`)
}

/** How the coordinator must refuse this writer. Null if its `standby` changed during the request. */
function refusalOf({ admission }: Observed, { mirrorEpoch }: KeyOptions): 'standby' | 'not-standby' | 'none' | null {
  if (!admission || admission.hasStandbyChanged) return null
  if (mirrorEpoch === undefined) return admission.isStandby ? 'standby' : 'none'
  return admission.isStandby && mirrorEpoch === admission.standbyEpoch ? 'none' : 'not-standby'
}
