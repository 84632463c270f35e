// Quorate with its default settings, while one member of three fails. One client calls all three.

import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../../src/clients/client/index.ts'
import { Cluster } from '../../harness/cluster.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import type { Session } from '../parts/session.ts'
import { KEYS, measure, type Plan, type Recorder, type State, VALUE, warmUp } from './load.ts'

const MODES = ['siblings', 'lww', 'atomic'] as const
const RETURN_MS_MAX = 60_000

async function start(session: Session): Promise<{ readonly db: Client; readonly victim: NodeProcess }> {
  const cluster = await Cluster.prepare({ nodes: 3 })
  session.onEnd(() => cluster.stop())
  await cluster.startNodes(cluster.nodes)
  const db = await connect(cluster.nodes.map(({ url }) => url))
  session.onEnd(() => db.close())
  for (const conflict of MODES) await db.createBucket(conflict, { conflict })
  const victim = cluster.node(2)
  session.onEnd(() => victim.kill())
  return { db, victim }
}

export async function measureQuorate(session: Session, plan: Plan, record: Recorder): Promise<void> {
  const { db, victim } = await start(session)
  const buckets = MODES.map((mode) => db.bucket(mode))
  const entries = KEYS.map((key) => [key, VALUE] as const)
  const load = { rate: plan.rate / MODES.length, seconds: plan.seconds }
  const measureAs = async (state: State): Promise<void> => {
    const results = await Promise.all(MODES.map(async (mode) => ({ mode, tail: await measure(db.bucket(mode), load) })))
    for (const { mode, tail } of results) record(`Quorate, \`${mode}\``, state, tail)
  }
  for (let round = 1; round <= plan.rounds; round++) {
    // A node that has just started runs unoptimized code, which would raise the figure at rest and flatter the others.
    for (const bucket of buckets) await bucket.setMany(entries, { timeout: '2m' })
    await untilUsed(db, victim)
    await warmUp(buckets, plan.warmUpSeconds, load.rate)
    await measureAs('At rest')
    victim.signal('SIGSTOP')
    await measureAs('Frozen')
    victim.signal('SIGCONT')
    await untilUsed(db, victim)
    await Promise.all([victim.kill(), measureAs('Killed')])
    if (round < plan.rounds) await victim.restart()
  }
}

async function untilUsed(db: Client, { name }: NodeProcess): Promise<void> {
  const startedAt = performance.now()
  for (let at = 0; (await db.bucket('lww').getEntry(`absent-${at}`)).receipt.node !== name; at++) {
    if (performance.now() - startedAt > RETURN_MS_MAX) throw new Error(`the client does not return to ${name}`)
    await sleep(20)
  }
}
