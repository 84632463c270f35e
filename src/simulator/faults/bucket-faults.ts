// Updates bucket settings under load. A bucket in use is given the settings that it already has, which only raises
// their version. Real changes go to unused buckets, so clients see no difference. Until the update has spread, nodes
// disagree about the bucket and refuse each other's requests.

import type { BucketSettings } from '../../core/membership/bucket-settings.ts'
import { reportIfBug } from '../../errors.ts'
import type { QuorateNode } from '../../server/node/node.ts'
import type { World } from '../world.ts'
import type { FaultContext } from './fault-context.ts'

export async function configure(context: FaultContext): Promise<void> {
  const { random, world } = context
  const through = context.victim()
  if (!through?.node) return
  const isUsed = random.chance(0.7)
  const bucket = isUsed ? random.pick(world.plan.buckets).name : `unused ${random.integer(0, 3)}`
  context.note('settings', `${bucket} through ${through.name}`)
  const changes = isUsed ? {} : ({ n: random.pick([1, 2, 5]), conflict: 'lww' } as const)
  updateBucket(world, through.node, bucket, changes)
  await Promise.resolve()
}

/** Does not wait for the answer, because the node may crash before it gives one. */
export function updateBucket(
  { trace }: World,
  node: QuorateNode,
  bucket: string,
  changes: Partial<BucketSettings>,
): void {
  void node.putBucket(bucket, changes).then(
    ({ type }) => trace(`${bucket} is ${type}`),
    (error: unknown) => {
      reportIfBug(error)
      trace(`${bucket}: ${String(error)}`)
    },
  )
}
