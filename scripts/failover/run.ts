// Prints how long each client of the Redis guide goes without an acknowledged write when the node that it uses fails.
// The arguments choose among the faults below; by default all are run.

import { startCluster, type TestCluster } from '../../src/tools/testing/index.ts'
import { machineLine, markdown, whole } from '../bench/parts/report.ts'
import { inSession, type Session } from '../bench/parts/session.ts'
import { GuideClient, LIBRARIES, redisFlags } from './clients.ts'

type Fault = (cluster: TestCluster, session: Session) => Promise<void> | void

const FAULTS = new Map<string, Fault>(
  Object.entries<Fault>({
    kill: (cluster) => cluster.kill(0),
    drain: (cluster) => cluster.kill(0, 'SIGTERM'),
    cut: (cluster) => cluster.partition([0], [1, 2]),
    freeze: (cluster, session) => {
      session.onEnd(() => cluster.kill(0))
      process.kill(cluster.node(0).pid as number, 'SIGSTOP')
    },
  }),
)

async function outagesMs(fault: Fault, session: Session): Promise<number[]> {
  const cluster = await startCluster({ nodes: 3, args: redisFlags })
  session.onEnd(() => cluster.stop())
  const clients = LIBRARIES.map((library) => {
    const client = new GuideClient(library, cluster)
    session.onEnd(client.stop)
    return client
  })
  await Promise.all(clients.map((client) => client.untilWriting()))
  const { name } = cluster.node(0)
  if (clients.some(({ node }) => node !== name)) throw new Error(`a client has left ${name}; use a quieter machine`)
  const failedAt = performance.now()
  await fault(cluster, session)
  await Promise.all(clients.map((client) => client.untilWriting(name)))
  return clients.map(({ acknowledged }) =>
    Math.max(...acknowledged.map(({ at }, index) => (at < failedAt ? 0 : at - (acknowledged[index - 1]?.at ?? at)))),
  )
}

await inSession(async (session) => {
  const rows: string[][] = []
  for (const name of process.argv.length > 2 ? process.argv.slice(2) : FAULTS.keys()) {
    const fault = FAULTS.get(name)
    if (!fault) throw new Error(`unknown fault "${name}"; choose from: ${[...FAULTS.keys()].join(', ')}`)
    rows.push([name, ...(await session.scoped((scope) => outagesMs(fault, scope))).map(whole)])
  }
  process.stdout.write(`${machineLine()}; three nodes\n\n${markdown(['Outage in ms', ...LIBRARIES], rows)}\n`)
})
