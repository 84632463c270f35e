// The snapshot benchmark: how long a snapshot holds up writes, and how much longer a backup takes with one. Turns with and
// without snapshots alternate on one healthy cluster, so that a disturbance of the machine affects both.

import { readArguments, wholeNumber } from '../support/command-line.ts'
import { startCluster } from './parts/cluster.ts'
import { publishWithCaption, WRITE } from './parts/manual.ts'
import { machineLine } from './parts/report.ts'
import { roundsOf } from './parts/rounds.ts'
import { inSession } from './parts/session.ts'
import { measureBackups } from './snapshots/backups.ts'
import type { Report } from './snapshots/turns.ts'
import { measureWaits } from './snapshots/waits.ts'

const USAGE = `npm run bench -- snapshots [--nodes 3] [--rounds 5] [--seconds 5] [--rate 200] [--keys 50000] [--large-keys 1000]
  [--write]`
const { values: flags } = readArguments(
  {
    options: {
      nodes: { type: 'string', default: '3' },
      rounds: { type: 'string', default: '5' },
      seconds: { type: 'string', default: '5' },
      rate: { type: 'string', default: '200' },
      keys: { type: 'string', default: '50000' },
      'large-keys': { type: 'string', default: '1000' },
      write: WRITE,
    },
  },
  USAGE,
)
const nodes = wholeNumber('nodes', flags.nodes, 1, USAGE)
const rounds = roundsOf(flags, USAGE)
const seconds = wholeNumber('seconds', flags.seconds, 1, USAGE)
const rate = wholeNumber('rate', flags.rate, 10, USAGE)
const smallKeys = wholeNumber('keys', flags.keys, 100, USAGE)
const largeKeys = wholeNumber('large-keys', flags['large-keys'], 10, USAGE)

function show(block: string, { table, remarks }: Report): void {
  process.stdout.write(`\n${table}\n\n${remarks.join('\n')}\n`)
  if (flags.write) publishWithCaption(block, table)
}

await inSession(async (session) => {
  const cluster = await startCluster(session, { nodes })
  process.stdout.write(`${machineLine()}\n${nodes} nodes, ${rounds} rounds\n`)
  show('snapshot-waits', await measureWaits(cluster, { rounds, seconds, rate }))
  const datasets = [
    { bucket: 'small', keys: smallKeys, valueBytes: 100, rate },
    { bucket: 'large', keys: largeKeys, valueBytes: 64 * 1024, rate: rate / 10 },
  ]
  show('snapshot-backups', await measureBackups(cluster, datasets, rounds))
})
