// Runs one seed of counters, sets and maps: a few clients share one key of each type while faults come and go. Afterwards
// every node must show the same value for each key, and that value must match the clients' ledger.

import { lowerQuotas } from '../../../src/simulator/faults/bucket-faults.ts'
import { withFollowers } from '../../../src/simulator/followers/plan.ts'
import { DATA_TYPES } from '../../../src/simulator/plans/seed-plan.ts'
import { checkHeldUpWrites } from '../faults/held-up-writes.ts'
import { type RunOptions, runSeed, type SeedResult, type Stage } from '../../../src/simulator/run.ts'
import { hasQuotas, LARGE_QUOTA_BYTES, SMALL_QUOTA_BYTES, withQuotas } from '../../../src/simulator/plans/quota-plan.ts'
import { withStrain } from '../../../src/simulator/plans/strain-plan.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'
import type { World } from '../../../src/simulator/world.ts'
import { DataTypeClient, EXPIRY_STEP_MS, type TypedKey } from './client.ts'
import { dataTypePlanOf } from './plan.ts'

const CLIENTS = 5
/** There are two phases of this length. */
const ACTIVE_MS = 2500
/**
 * Epochs end only while all members can sync, so a fault-free pause between the phases lets the first phase's actors
 * retire.
 */
const CALM_MS_MAX = 3000
const EPOCHS_TO_RETIRE = 4
/** Faults that have not ended by then are cleared. */
const FAULTS_END_MS = 60_000
/** A key takes at most this many additions, so that a counter's powers of 4 fit in 64 bits. */
const ADDITIONS_MAX = 31
/** A key is replaced after this many additions. It gets the rest later, when the actors of its first writes may be retired. */
const ADDITIONS_AT_FIRST = 16

export async function runDataTypeSeed(seed: number, options: RunOptions = {}): Promise<SeedResult> {
  const keys: TypedKey[] = []
  const renewed: TypedKey[] = []
  let operationCount = 0

  const keyOf = (bucket: TypedKey['bucket']): TypedKey => {
    const last = keys.findLast((key) => key.bucket === bucket)
    if (last?.isClosed === false && last.additions.length < ADDITIONS_AT_FIRST) return last
    const key = { bucket, key: `k${keys.length}`, additions: [], removals: [], expires: keys.length % 2 === seed % 2 }
    keys.push({ ...key, completed: new Set(), strict: new Set(), isClosed: false })
    return keyOf(bucket)
  }

  const phase = async ({ world, faults }: Stage, number: number): Promise<void> => {
    const { time } = world.cluster
    const until = time.now + ACTIVE_MS
    const isOver = (): boolean => time.now >= until
    const clients = Array.from({ length: CLIENTS }, async (_, i) => {
      const client = new DataTypeClient(world, `client-${number}-${i}`)
      for (; !isOver(); operationCount++) {
        await wait(time, client.random.exponential(world.plan.meanThinkMs))
        const open = keys.filter(({ additions, isClosed }) => !isClosed && additions.length < ADDITIONS_MAX - 1)
        const revisits = open.length > 0 && client.random.chance(number === 1 ? 0.05 : 0.6)
        await client.operate(revisits ? client.random.pick(open) : keyOf(client.random.pick(DATA_TYPES)))
      }
      await client.finish()
    })
    const renewals = (['set', 'map'] as const).map((bucket) => {
      const key = { bucket, key: `renewed-${number}`, additions: [], removals: [], expires: true, isClosed: true }
      renewed.push({ ...key, completed: new Set(), strict: new Set() })
      return new DataTypeClient(world, `renewer-${number}-${bucket}`).renew(renewed.at(-1) as TypedKey)
    })
    const all = [...clients, ...renewals, faults.run(isOver), ...(hasQuotas(seed) ? [lowerQuotas(world)] : [])]
    await time.runToCompletion(Promise.all(all), ACTIVE_MS + FAULTS_END_MS)
  }

  const work = async (stage: Stage): Promise<void> => {
    const { cluster } = stage.world
    const epochNow = (): number => cluster.serving[0]?.node?.components?.membership.table?.epochs.current ?? 0
    if (hasQuotas(seed)) await cluster.time.runToCompletion(fill(stage.world))
    await phase(stage, 1)
    const epoch = epochNow() + EPOCHS_TO_RETIRE
    await cluster.time.runUntilCondition(() => epochNow() >= epoch, CALM_MS_MAX)
    await phase(stage, 2)
  }

  const afterwards = async ({ world }: Stage): Promise<void> => {
    // No value may expire between the reads of one key.
    await world.cluster.time.runFor(3 * EXPIRY_STEP_MS)
    await world.cluster.time.runToCompletion(Promise.all([...keys, ...renewed].map((key) => judge(world, key))))
    await checkHeldUpWrites(world, 'G20', DATA_TYPES)
  }

  const plan = withFollowers(withStrain(withQuotas(dataTypePlanOf(seed), LARGE_QUOTA_BYTES)))
  const result = await runSeed(seed, { ...options, plan, work, afterwards })
  return { ...result, operationCount }
}

/** The values are too short to reach a quota, so the name of one key in each bucket does. */
async function fill(world: World): Promise<void> {
  const client = new DataTypeClient(world, 'filler')
  for (const bucket of DATA_TYPES) {
    const key = { bucket, key: 'z'.repeat(SMALL_QUOTA_BYTES), additions: [], removals: [], isClosed: true }
    await client.create({ ...key, completed: new Set(), strict: new Set() })
  }
}

async function judge(world: World, key: TypedKey): Promise<void> {
  const { cluster, violations } = world
  const client = new DataTypeClient(world, `final-${key.key}`)
  const values = new Set<string>()
  for (const host of cluster.serving) {
    const read = await client.read(key, host, true)
    if (read === null) violations.add('G11', `a read of ${key.bucket} ${key.key} fails after all faults have ended`)
    else values.add(read.json)
  }
  if (values.size > 1) violations.add('G20', `${key.bucket} ${key.key} has not converged: ${[...values].join(' and ')}`)
}
