// The transfer benchmark: the planner's costs of `quorate backup` and `restore`, on three local nodes.

import { readArguments, wholeNumber } from '../support/command-line.ts'
import { startCluster } from './parts/cluster.ts'
import { WRITE } from './parts/manual.ts'
import { machineLine } from './parts/report.ts'
import { roundsOf } from './parts/rounds.ts'
import { inSession } from './parts/session.ts'
import { measureCosts, publishCosts } from './transfer/costs.ts'

const USAGE = 'npm run bench -- transfer [--records 100000] [--rounds 3] [--write]'
const options = {
  records: { type: 'string', default: '100000' },
  rounds: { type: 'string', default: '3' },
  write: WRITE,
} as const
const { values: flags } = readArguments({ options }, USAGE)
const rounds = roundsOf(flags, USAGE)
const records = wholeNumber('records', flags.records, 1000, USAGE)

await inSession(async (session) => {
  const costs = await measureCosts(await startCluster(session, {}), records, rounds)
  process.stdout.write(`${machineLine()}\n\nµs for each key and each byte:\n${costs}`)
  if (flags.write) publishCosts(costs)
})
