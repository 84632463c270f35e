// Prints how long each client of the Redis guide goes without an acknowledged write when the node that it uses fails.
// The arguments choose among the faults below; by default all are run.

import { startCluster, type TestCluster } from '../../src/tools/testing/index.ts'
import { readArguments, refuse } from '../support/command-line.ts'
import { GuideClient, LIBRARIES, redisFlags } from '../failover/clients.ts'
import { figure } from './parts/figures.ts'
import { publishWithCaption, WRITE } from './parts/manual.ts'
import { machineLine, markdown } from './parts/report.ts'
import { inRounds, roundsOf } from './parts/rounds.ts'
import { inSession, type Session } from './parts/session.ts'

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

const USAGE = `npm run bench -- failover [${[...FAULTS.keys()].join(' ')}] [--rounds 3] [--write]`
const options = { rounds: { type: 'string', default: '3' }, write: WRITE } as const
const { values: flags, positionals } = readArguments({ options, allowPositionals: true }, USAGE)
const rounds = roundsOf(flags, USAGE)
for (const name of positionals) if (!FAULTS.has(name)) refuse(`there is no fault "${name}"`, USAGE)
const chosen = [...FAULTS].filter(([name]) => positionals.length === 0 || positionals.includes(name))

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
  for (const [name, fault] of chosen) {
    const outages = await inRounds(rounds, () => session.scoped((scope) => outagesMs(fault, scope)))
    const cells = LIBRARIES.map((_, at) => figure(outages.flatMap((ofRound) => ofRound[at] ?? [])))
    rows.push([`\`${name}\``, ...cells])
  }
  const table = markdown(['Outage in ms', ...LIBRARIES], rows)
  process.stdout.write(`${machineLine()}\n\n${table}\n`)
  if (flags.write) publishWithCaption('failover', table)
})
