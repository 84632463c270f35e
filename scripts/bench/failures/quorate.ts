// Quorate with its default settings, while one member of three fails. One client calls all three.

import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../../src/clients/client/index.ts'
import { Cluster } from '../../harness/cluster.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import type { Session } from '../parts/session.ts'
import { KEYS, type Load, measure, measurePool, type Recorder, type State, VALUE, WRITERS } from './load.ts'

const MODES = ['siblings', 'lww', 'atomic'] as const
const POOL_MODES = ['atomic', 'counter', 'siblings', 'lww'] as const
const WARM_UP_SECONDS = 15
/** A pool runs for this long before the freeze, so that the member has writes in progress. */
const LEAD_SECONDS = 1
const STALLED_SHARE = 0.8
const RETURN_MS_MAX = 60_000

export interface Plan extends Load {
  readonly rounds: number
  /** The period of a stalling member. */
  readonly periodMs: number
}

async function start(session: Session): Promise<{ readonly db: Client; readonly victim: NodeProcess }> {
  const cluster = await Cluster.prepare({ nodes: 3 })
  session.onEnd(() => cluster.stop())
  await cluster.startNodes(cluster.nodes)
  const db = await connect(cluster.nodes.map(({ url }) => url))
  session.onEnd(() => db.close())
  for (const conflict of POOL_MODES) await db.createBucket(conflict, { conflict })
  const victim = cluster.node(2)
  session.onEnd(() => victim.kill())
  return { db, victim }
}

export async function measureQuorate(session: Session, plan: Plan, record: Recorder): Promise<void> {
  const { db, victim } = await start(session)
  const entries = KEYS.map((key) => [key, VALUE] as const)
  const load = { rate: plan.rate / MODES.length, seconds: plan.seconds }
  const measureAs = async (state: State): Promise<void> => {
    const results = await Promise.all(MODES.map(async (mode) => ({ mode, tail: await measure(db.bucket(mode), load) })))
    for (const { mode, tail } of results) record(`Quorate, \`${mode}\``, state, tail)
  }
  for (let round = 1; round <= plan.rounds; round++) {
    // A node that has just started runs unoptimized code, which would raise the figure at rest and flatter the others.
    for (const mode of MODES) await db.bucket(mode).setMany(entries, { timeout: '2m' })
    await untilUsed(db, victim)
    await Promise.all(MODES.map((mode) => measure(db.bucket(mode), { rate: plan.rate, seconds: WARM_UP_SECONDS })))
    await measureAs('At rest')
    victim.signal('SIGSTOP')
    await measureAs('Frozen')
    await whileStalling(victim, plan.periodMs, measureAs('Stalling'))
    await untilUsed(db, victim)
    await Promise.all([victim.kill(), measureAs('Killed')])
    if (round < plan.rounds) await victim.restart()
  }
}

/** Each mode gets a freeze of its own. */
export async function measurePools(session: Session, plan: Plan, record: Recorder): Promise<void> {
  const { db, victim } = await start(session)
  const pools = POOL_MODES.map((mode) => {
    const bucket = db.bucket(mode)
    return { mode, write: (key: string) => (mode === 'counter' ? bucket.increment(key) : bucket.set(key, VALUE)) }
  })
  for (const { write } of pools) await measurePool(write, WARM_UP_SECONDS / pools.length)
  for (let round = 1; round <= plan.rounds; round++) {
    for (const { mode, write } of pools) {
      await untilUsed(db, victim)
      const measuring = measurePool(write, LEAD_SECONDS + plan.seconds)
      await sleep(1000 * LEAD_SECONDS)
      victim.signal('SIGSTOP')
      record(`${WRITERS} writers, \`${mode}\``, 'Frozen', await measuring)
      victim.signal('SIGCONT')
    }
  }
}

async function whileStalling<T>(node: NodeProcess, periodMs: number, work: Promise<T>): Promise<T> {
  const ended = Promise.allSettled([work])
  do {
    node.signal('SIGSTOP')
    await sleep(STALLED_SHARE * periodMs)
    node.signal('SIGCONT')
  } while (!(await Promise.race([ended, sleep((1 - STALLED_SHARE) * periodMs)])))
  return await work
}

async function untilUsed(db: Client, { name }: NodeProcess): Promise<void> {
  const startedAt = performance.now()
  for (let at = 0; (await db.bucket('lww').getEntry(`absent-${at}`)).receipt.node !== name; at++) {
    if (performance.now() - startedAt > RETURN_MS_MAX) throw new Error(`the client does not return to ${name}`)
    await sleep(20)
  }
}
