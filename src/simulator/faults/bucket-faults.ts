// Somebody configures buckets while they are used. What is asked for changes nothing that clients could see: the settings of a bucket in use
// are asked for as they are, which makes them newer, and other ones only for buckets that nobody uses. Invariant: until all have heard of
// it, nodes disagree about the bucket, and refuse each other.

import type { BucketOutcome } from '../../node/api.ts'
import type { FaultContext } from './fault-context.ts'

export class BucketFaultKinds {
  readonly #context: FaultContext

  constructor(context: FaultContext) {
    this.#context = context
  }

  async configure(): Promise<void> {
    const { random, world } = this.#context
    const through = this.#context.victim()
    if (!through?.node) return
    const isUsed = random.chance(0.7)
    const bucket = isUsed ? random.pick(world.plan.buckets).name : `unused ${random.integer(0, 3)}`
    this.#context.note('settings', `${bucket} through ${through.name}`)
    const changes = isUsed ? {} : ({ n: random.pick([1, 2, 5]), conflict: 'lww' } as const)
    const { trace } = world
    const reported = (outcome: BucketOutcome): void => trace(`${bucket} is ${outcome.type}`)
    // Who is asked may die before he answers.
    void through.node
      .putBucket(bucket, changes)
      .then(reported, (error: unknown) => trace(`${bucket}: ${String(error)}`))
    await Promise.resolve()
  }
}
