// The snapshot benchmark: how long a snapshot holds up writes, and how much longer a backup takes with one. Turns with and
// without snapshots alternate on one healthy cluster, so that a disturbance of the machine affects both.

import { readArguments, wholeNumber } from '../command-line.ts'
import { startCluster } from './parts/cluster.ts'
import { machineLine } from './parts/report.ts'
import { inSession } from './parts/session.ts'
import { measureBackups } from './snapshots/backups.ts'
import { measureWaits } from './snapshots/waits.ts'

const USAGE = `npm run bench -- snapshots [--nodes 3] [--rounds 5] [--seconds 5] [--rate 200] [--keys 50000] [--large-keys 1000]`
const { values: flags } = readArguments(
  {
    options: {
      nodes: { type: 'string', default: '3' },
      rounds: { type: 'string', default: '5' },
      seconds: { type: 'string', default: '5' },
      rate: { type: 'string', default: '200' },
      keys: { type: 'string', default: '50000' },
      'large-keys': { type: 'string', default: '1000' },
    },
  },
  USAGE,
)
const nodes = wholeNumber('nodes', flags.nodes, 1, USAGE)
const rounds = wholeNumber('rounds', flags.rounds, 1, USAGE)
const seconds = wholeNumber('seconds', flags.seconds, 1, USAGE)
const rate = wholeNumber('rate', flags.rate, 10, USAGE)
const smallKeys = wholeNumber('keys', flags.keys, 100, USAGE)
const largeKeys = wholeNumber('large-keys', flags['large-keys'], 10, USAGE)

await inSession(async (session) => {
  const cluster = await startCluster(session, { nodes })
  process.stdout.write(`${machineLine()}\n${nodes} nodes, ${rounds} rounds\n\n`)
  process.stdout.write(`${await measureWaits(cluster, { rounds, seconds, rate })}\n\n`)
  const datasets = [
    { bucket: 'small', keys: smallKeys, valueBytes: 100, rate },
    { bucket: 'large', keys: largeKeys, valueBytes: 64 * 1024, rate: rate / 10 },
  ]
  process.stdout.write(`${await measureBackups(cluster, datasets, rounds)}\n`)
})
