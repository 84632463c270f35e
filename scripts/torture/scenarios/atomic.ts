// Checks an atomic bucket in three parts: races for one key, increments under kills, and random operations under kills
// and partitions, whose histories must be linearizable. ATOMIC_RACES and ATOMIC_INCREMENTS change the first two counts.

import { setTimeout as delay } from 'node:timers/promises'
import type { SeededRandom } from '../../../src/simulator/seeded-random.ts'
import { Histories } from '../atomic/histories.ts'
import { increments } from '../atomic/increments.ts'
import { races } from '../atomic/races.ts'
import { BUCKET } from '../atomic/requests.ts'
import { Cluster } from '../cluster.ts'
import { type ScenarioOptions, Verdict } from '../verdict.ts'
import { until } from '../waiting.ts'

/** A fault lasts at least this long, and until this many operations were answered during it. */
const FAULT = { ms: 1000, operations: 40 }
const PROGRESS_WITHIN_MS = 90_000

export async function atomic({ seconds, cycles, short, random, printStatus }: ScenarioOptions): Promise<Verdict> {
  const verdict = new Verdict()
  await using cluster = await Cluster.start({ nodes: short ? 4 : 5, args: ['--log-level', 'warn'] })
  const settings = { headers: { 'content-type': 'application/json' }, body: '{"conflict": "atomic"}' }
  await until(
    'the bucket is created',
    async () => (await cluster.http.call(cluster.node(0).url, 'PUT', `/v1/buckets/${BUCKET}`, settings)).status === 200,
    PROGRESS_WITHIN_MS,
  )
  printStatus(`the nodes are ready; data and logs in ${cluster.folder}`)

  await races(cluster, verdict, Number(process.env['ATOMIC_RACES'] ?? (short ? 100 : 1000)))
  printStatus('the races are over')
  const count = Number(process.env['ATOMIC_INCREMENTS'] ?? (short ? 200 : 2000))
  for (const hasKeys of [false, true]) await increments(cluster, verdict, random.fork('increments'), { count, hasKeys })
  printStatus('the increments are over')

  const histories = new Histories(cluster, verdict, random.fork('clients'))
  const faults = random.fork('faults')
  const endsAt = performance.now() + seconds * 1000
  try {
    for (let cycle = 0; cycles > 0 ? cycle < cycles : performance.now() < endsAt; cycle++)
      await injectFaults(cluster, verdict, faults, histories)
  } finally {
    await histories.stop()
  }
  await cluster.whole()
  await histories.check()
  return verdict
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
  victim.start()
  await victim.ready()
}
