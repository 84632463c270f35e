// Checks an atomic bucket in three parts: races for one key, increments under kills, and random operations under kills
// and partitions, whose histories must be linearizable.

import { setTimeout as delay } from 'node:timers/promises'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Cluster } from '../../harness/cluster.ts'
import { until } from '../../harness/waiting.ts'
import { Histories } from '../atomic/histories.ts'
import { increments } from '../atomic/increments.ts'
import { races } from '../atomic/races.ts'
import { BUCKET } from '../atomic/requests.ts'
import { rounds, type ScenarioOptions, startNodes } from '../scenario.ts'
import type { Verdict } from '../verdict.ts'

/** A fault lasts at least this long, and until this many operations were answered during it. */
const FAULT = { ms: 1000, operations: 40 }
const PROGRESS_WITHIN_MS = 90_000

export async function atomic(options: ScenarioOptions): Promise<void> {
  const { short, random, verdict, printStatus } = options
  await using cluster = await startNodes(options, { nodes: short ? 4 : 5 })
  await cluster.configure(BUCKET, { conflict: 'atomic' })
  await races(cluster, verdict, short ? 50 : 1000)
  printStatus('the races are over')
  const count = short ? 100 : 2000
  for (const hasKeys of [false, true]) await increments(cluster, verdict, random.fork('increments'), { count, hasKeys })
  printStatus('the increments are over')

  const histories = new Histories(cluster, verdict, random.fork('clients'))
  const faults = random.fork('faults')
  await using clients = histories.start()
  for (const _ of rounds(options)) await injectFaults(cluster, verdict, faults, histories)
  await clients.stop()
  await cluster.whole()
  await histories.check()
}

/** Cuts one or two nodes off from the rest, and then kills one. Keys may lose their majority, but clients move on. */
async function injectFaults(
  cluster: Cluster,
  verdict: Verdict,
  random: SeededRandom,
  histories: Histories,
): Promise<void> {
  const letClientsWork = async (): Promise<void> => {
    const goal = histories.answered + FAULT.operations
    await delay(FAULT.ms * (1 + random.next()))
    await until('operations are answered', () => histories.answered >= goal, PROGRESS_WITHIN_MS)
  }
  const names = cluster.nodes.map(({ name }) => name)
  const side = new Set([random.pick(names), random.pick(names)])
  await cluster.cut(
    [...side].flatMap((one) => names.filter((name) => !side.has(name)).map((other) => [one, other] as const)),
  )
  verdict.inject('partition')
  await letClientsWork()
  const victim = random.pick(cluster.nodes)
  await victim.kill()
  verdict.inject('SIGKILL')
  await cluster.cut([])
  await letClientsWork()
  await victim.restart()
}
