// Updates bucket settings under load. Until an update has spread, nodes disagree about the bucket, and may refuse each
// other's requests. Only changes of `quotaBytes` and `standby` make a difference that clients see.

import type { BucketSettings } from '../../core/membership/bucket-settings.ts'
import { reportIfBug } from '../../errors.ts'
import type { QuorateNode } from '../../server/node/node.ts'
import { ask } from '../clients/ask.ts'
import { STANDBY_CHANGE } from '../evidence/stability.ts'
import { wait } from '../machines/virtual-clock.ts'
import { bucketsWithQuota, LARGE_QUOTA_BYTES, SMALL_QUOTA_BYTES } from '../plans/quota-plan.ts'
import type { Host } from '../simulated-cluster.ts'
import type { World } from '../world.ts'
import type { FaultContext } from './fault-context.ts'

const QUOTAS = [null, SMALL_QUOTA_BYTES, SMALL_QUOTA_BYTES, 4 * SMALL_QUOTA_BYTES, LARGE_QUOTA_BYTES] as const
const ANSWER_MS_MAX = 2000
const ATTEMPTS_MAX = 20
const RETRY_MS = 200
const LOWERED_MS = 800

/** A bucket in use is given the settings that it already has. Real changes go to unused buckets. */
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

/** Sets, raises, lowers or removes a quota. */
export async function changeQuota(context: FaultContext): Promise<void> {
  const { random, world } = context
  const through = context.victim()
  const [bucket] = random.shuffle(bucketsWithQuota(world.plan))
  if (!through || bucket === undefined) return
  const quotaBytes = random.pick(QUOTAS)
  context.note('quota', `${quotaBytes} for ${bucket} through ${through.name}`)
  await change(world, through, bucket, { quotaBytes })
}

/** Gives every bucket the small quota for a while. The short workloads have too few faults to leave that to chance. */
export async function lowerQuotas(world: World): Promise<void> {
  const { cluster, plan } = world
  const buckets = bucketsWithQuota(plan)
  for (const quotaBytes of [SMALL_QUOTA_BYTES, LARGE_QUOTA_BYTES]) {
    await wait(cluster.time, LOWERED_MS)
    await Promise.all(buckets.map((bucket) => change(world, cluster.serving[0], bucket, { quotaBytes })))
  }
}

/** Makes a bucket a standby, and then promotes it through any member, which may have missed the first change. */
export async function makeStandby(context: FaultContext, durationMs: number): Promise<void> {
  const { random, world, time, stability } = context
  const through = context.victim()
  const [bucket] = random.shuffle(bucketsWithQuota(world.plan))
  if (!through || bucket === undefined) return
  context.note('standby', `${bucket} through ${through.name}`)
  const setStandby = async (host: Host | undefined, standby: boolean): Promise<void> => {
    stability.begin(STANDBY_CHANGE)
    await change(world, host, bucket, { standby })
    stability.end(STANDBY_CHANGE)
  }
  await setStandby(through, true)
  await wait(time, durationMs)
  await setStandby(random.shuffle(world.cluster.serving)[0], false)
}

/** Removes all quotas and promotes all standbys, so that the writes at the end of a run must succeed. */
export async function endRefusals(world: World): Promise<void> {
  const { cluster, plan, violations } = world
  for (const bucket of bucketsWithQuota(plan)) {
    let isDone = false
    for (let attempt = 0; attempt < ATTEMPTS_MAX && !isDone; attempt++) {
      const through = cluster.serving[attempt % cluster.serving.length]
      isDone = await cluster.time.runToCompletion(change(world, through, bucket, { quotaBytes: null, standby: false }))
      await cluster.time.runFor(RETRY_MS)
    }
    if (!isDone) violations.add('G11', `the settings of ${bucket} cannot be changed after all faults were cleared`)
  }
}

/** Resolves with whether the change was confirmed. */
async function change(
  world: World,
  through: Host | undefined,
  bucket: string,
  changes: Partial<BucketSettings>,
): Promise<boolean> {
  const outcome = await ask(world, through, ANSWER_MS_MAX, (_front, node) => node.putBucket(bucket, changes))
  world.trace(`${bucket} gets ${JSON.stringify(changes)} through ${through?.name}: ${outcome?.type ?? 'no answer'}`)
  return outcome?.type === 'ok'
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
