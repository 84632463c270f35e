// Checks an operation against its bucket's mode, in the turn in which the operation starts. The operation is bound to a
// generation by then (coordinator/bucket-finalization.ts), so it cannot reach a bucket that is created after a deletion.

import type { BucketRegistry } from '../cluster/bucket-registry.ts'
import type { Failure, KeyOptions, WrongBucketMode } from '../coordinator/operations.ts'
import { bucketNameOf } from '../core/bucket-generation.ts'
import type { ClusterView } from '../core/membership/cluster-view.ts'

export type ModeOptions = Pick<KeyOptions, 'bucket' | 'timeoutMs' | 'expectConflict'>
export type WrongMode = Extract<Failure, WrongBucketMode>

export interface BucketModeDeps {
  readonly buckets: BucketRegistry
  readonly clusterView: () => ClusterView
}

export function hasExpectedMode(buckets: BucketRegistry, { bucket, expectConflict }: ModeOptions): boolean {
  return expectConflict === undefined || buckets.settingsOf(bucket).settings.conflict === expectConflict
}

export function inExpectedMode<Options extends ModeOptions, Outcome>(
  { buckets, clusterView }: BucketModeDeps,
  ask: (options: Options) => Promise<Outcome>,
): (options: Options) => Promise<Outcome | WrongMode> {
  return (options) => {
    const { bucket, expectConflict: expected } = options
    if (expected === undefined || hasExpectedMode(buckets, options)) return ask(options)
    const { settings, configured } = buckets.stateOf(bucketNameOf(bucket))
    const { conflict } = settings
    const { self: node, ring } = clusterView()
    const n = Math.min(settings.n, ring.members.length)
    const counts = { n, required: 0, replied: 0, hinted: 0, durable: 0 }
    const receipt = { ...counts, guarantee: 'eventual', node, ring: ring.version } as const
    return Promise.resolve({ type: 'wrong-bucket-mode', expected, conflict, configured, receipt })
  }
}
