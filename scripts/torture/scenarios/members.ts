// Changes the membership under load. In each round two nodes join at once, one leaves, and one is killed and removed.
// No acknowledged write may be lost, and no strict read may be stale.

import type { SeededRandom } from '../../../src/simulator/seeded-random.ts'
import { Audit } from '../audit.ts'
import { AuditedClient } from '../audited-client.ts'
import { Cluster } from '../cluster.ts'
import { converge } from '../convergence.ts'
import { checkEverything } from '../final-check.ts'
import { type ScenarioOptions, Verdict } from '../verdict.ts'
import { until } from '../waiting.ts'
import { Workload } from '../workload.ts'

const WRITES_MIN = 100

export async function members({ cycles, short, random, printStatus }: ScenarioOptions): Promise<Verdict> {
  const verdict = new Verdict()
  await using cluster = await Cluster.start({ nodes: 3, args: ['--log-level', 'warn'] })
  printStatus(`three nodes are ready; data and logs in ${cluster.folder}`)
  const client = new AuditedClient(cluster, new Audit(), verdict, 'torture', random)
  const workload = new Workload(client, { clients: short ? 1 : 3, paceMs: short ? 10 : 5 })
  workload.begin()
  const written = async (): Promise<void> => {
    const before = client.audit.tally.acknowledged
    await until('more writes are acknowledged', () => client.audit.tally.acknowledged >= before + WRITES_MIN, 30_000)
  }
  for (let round = 0; round < Math.max(1, cycles); round++) {
    await written()
    await joinAndLeave(cluster, verdict, random.fork(`round ${round}`), written)
    printStatus(`${round + 1} rounds`)
  }
  await workload.end()
  await converge(cluster, verdict, { short })
  await checkEverything(client)
  return verdict
}

async function joinAndLeave(
  cluster: Cluster,
  verdict: Verdict,
  random: SeededRandom,
  written: () => Promise<void>,
): Promise<void> {
  await Promise.all([cluster.join(), cluster.join()])
  verdict.inject('two nodes join at once')
  await cluster.untilStable()
  await written()
  const leaving = random.pick(cluster.nodes)
  verdict.inject('a node leaves')
  await cluster.leave(leaving)
  const { exit } = leaving
  verdict.hold(exit?.code === 0, `${leaving.name} left with exit status ${exit?.code ?? exit?.signal}`)
  await cluster.untilStable()
  await written()
  verdict.inject('a node dies and is removed')
  await cluster.remove(random.pick(cluster.nodes))
  await cluster.untilStable()
  await written()
}
