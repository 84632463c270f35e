// Updates bucket settings under load. A bucket in use is given the settings that it already has, which only raises
// their version. Real changes go to unused buckets, so clients see no difference. Until the update has spread, nodes
// disagree about the bucket and refuse each other's requests.

import { reportIfBug } from '../../errors.ts'
import type { BucketOutcome } from '../../server/node/api.ts'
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
    const traceOutcome = (outcome: BucketOutcome): void => trace(`${bucket} is ${outcome.type}`)
    // Not awaited, because the node may crash before it answers.
    void through.node.putBucket(bucket, changes).then(traceOutcome, (error: unknown) => {
      reportIfBug(error)
      trace(`${bucket}: ${String(error)}`)
    })
    await Promise.resolve()
  }
}
