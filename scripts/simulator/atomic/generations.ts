// Writes one key while its bucket is deleted, cleared and created again with other settings. The key's revisions must keep
// rising through all of that (G19).
//
// Ballots follow the clock, which normally keeps revisions rising by itself and would hide a bug. So the bucket is replaced
// soon after restarts or a clock step have put the ballots ahead of the clock.

import { ask, type Request } from '../../../src/simulator/clients/ask.ts'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'
import { tally, type World } from '../../../src/simulator/world.ts'
import { RECREATED_BUCKET as BUCKET } from './plan.ts'

const CONTENT = { contentType: 'text/plain', meta: [], bytes: Buffer.from('x') }
const TIMEOUT_MS = 400
/** Writes that arrive together share a round, so that the revision gets ahead of the ballot. */
const BURST = 20
const SIZES = [1, 1, 1, 2, 3]
const CLOCK_STEP_MS = 60_000

export class Generations {
  readonly #world: World
  readonly #random: SeededRandom
  readonly #revisions = new Set<number>()
  #highest = 0

  constructor(world: World) {
    this.#world = world
    this.#random = world.cluster.random.fork('generations')
  }

  async run(isOver: () => boolean): Promise<void> {
    // A key with fewer than three replicas does not survive a lost disk.
    const sizes = this.#world.plan.lossesMax > 0 ? [3, 4] : SIZES
    while (!isOver()) {
      await this.#replace(sizes)
      await wait(this.#world.cluster.time, this.#random.exponential(400))
    }
  }

  /** Call once all faults have ended. */
  async finish(): Promise<void> {
    const { cluster, violations } = this.#world
    const isOff = (): boolean => cluster.serving.some(({ node }) => node?.lifecycle.clockWatch.isOff)
    for (const stepMs of [0, CLOCK_STEP_MS, -CLOCK_STEP_MS, 0]) {
      cluster.stepAllClocks(stepMs)
      let isWritten = false
      for (let left = 5; left > 0 && !isWritten; left--) {
        // A node can doubt its clock again, after a sample that was on its way during the step.
        while (isOff()) await wait(cluster.time, 10)
        isWritten = await this.#replace(SIZES)
      }
      if (!isWritten) violations.add('G11', `the bucket ${BUCKET} cannot be replaced after all faults have ended`)
    }
  }

  /** Resolves with whether the new generation took a write. */
  async #replace(sizes: readonly number[]): Promise<boolean> {
    const random = this.#random
    const { operations } = this.#world
    const kind = random.pick(['deleteBucket', 'clearBucket'] as const)
    const [outcome] = await Promise.all([
      this.#ask((_front, node) => node[kind](BUCKET, { withoutAbsent: true })),
      this.#write(),
    ])
    tally(operations, `atomic ${kind} ${outcome?.type ?? 'broken'}`)
    const n = random.pick(sizes)
    await this.#ask((_front, node) =>
      node.putBucket(BUCKET, { conflict: 'atomic', n }, ({ configured }) => !configured),
    )
    return (await Promise.all(Array.from({ length: BURST }, () => this.#write()))).includes(true)
  }

  /**
   * Writes the key, unless the bucket is not atomic at the moment, since the write would then recreate it in the
   * default mode.
   */
  async #write(): Promise<boolean> {
    const before = this.#highest
    const outcome = await this.#ask(({ operations }) =>
      operations.put({
        bucket: BUCKET,
        key: 'lock',
        content: CONTENT,
        expectConflict: 'atomic',
        timeoutMs: TIMEOUT_MS,
      }),
    )
    if (outcome?.type !== 'stored' || outcome.revision === undefined) return false
    const { revision } = outcome
    this.#world.violations.judges('G19 revisions of a re-created bucket')
    if (revision <= before || this.#revisions.has(revision))
      this.#world.violations.add('G19', `a write in ${BUCKET} got the revision ${revision} after ${before}`)
    this.#revisions.add(revision)
    this.#highest = Math.max(this.#highest, revision)
    return true
  }

  #ask<T>(request: Request<T>): Promise<T | null> {
    return ask(this.#world, this.#random.shuffle(this.#world.cluster.serving)[0], 4 * TIMEOUT_MS, request)
  }
}
