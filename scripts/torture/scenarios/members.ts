// Changes the membership under load. In each round two nodes join at once, one leaves, and one is killed and removed.
// No acknowledged write may be lost, and no strict read may be stale.

import { AuditedClient } from '../audited-client.ts'
import { checkEverything } from '../final-check.ts'
import { rounds, type ScenarioOptions, startNodes } from '../scenario.ts'
import { startWorkload } from '../workload.ts'

const WRITES_MIN = 40

export async function members(options: ScenarioOptions): Promise<void> {
  const { random, verdict } = options
  await using cluster = await startNodes(options, { nodes: 3 })
  const client = new AuditedClient(cluster, options)
  await using workload = startWorkload(client, options)
  const victims = random.fork('victims')
  const settle = async (change: string): Promise<void> => {
    verdict.inject(change)
    await cluster.untilStable()
    await client.untilWritten(WRITES_MIN)
  }
  await client.untilWritten(WRITES_MIN)
  for (const _ of rounds(options)) {
    await Promise.all([cluster.join(), cluster.join()])
    await settle('two nodes join at once')
    const leaving = victims.pick(cluster.nodes)
    await cluster.leave(leaving)
    verdict.hold(leaving.exit?.code === 0, `${leaving.name} left with ${JSON.stringify(leaving.exit)}`)
    await settle('a node leaves')
    await cluster.remove(victims.pick(cluster.nodes))
    await settle('a node dies and is removed')
  }
  await workload.stop()
  await checkEverything(client, options)
}
