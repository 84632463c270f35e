// Measures how long a node takes to get its data: from its own disk, from its peers after losing its disk, and as a new
// member. Redis does the same with its append-only file and with a full synchronization.

import { readArguments, refuse, wholeNumber } from '../support/command-line.ts'
import { recoveryOfQuorate } from './recovery/quorate.ts'
import { recoveryOfRedis } from './recovery/redis.ts'
import type { Recovery } from './recovery/timing.ts'
import { figuresOf } from './parts/figures.ts'
import { publishWithCaption, WRITE } from './parts/manual.ts'
import { machineLine, markdown, printStatus, whole } from './parts/report.ts'
import { roundsOf } from './parts/rounds.ts'
import { redisName } from './parts/servers.ts'
import { inSession } from './parts/session.ts'

const USAGE = 'npm run bench -- recovery [--keys 300000] [--rate 50] [--rounds 3] [--write]'
const options = {
  keys: { type: 'string', default: '300000' },
  rate: { type: 'string', default: '50' },
  rounds: { type: 'string', default: '3' },
  write: WRITE,
} as const
const { values: flags } = readArguments({ options }, USAGE)
const rounds = roundsOf(flags, USAGE)
const workload = {
  keys: wholeNumber('keys', flags.keys, 1000, USAGE),
  writesPerSecond: wholeNumber('rate', flags.rate, 1, USAGE),
}
const redis = redisName()
if (flags.write && redis === null) refuse('--write needs redis-server on the PATH', USAGE)

const ROWS: readonly (readonly [keyof Recovery, string])[] = [
  ['restart', 'Restart'],
  ['rebuild', 'Rebuild'],
  ['rebuildUnderWrites', `Rebuild, ${workload.writesPerSecond} writes a second`],
  ['joinUnderWrites', `Join, ${workload.writesPerSecond} writes a second`],
]

function cellsOf(recoveries: readonly Recovery[], kind: keyof Recovery): string[] {
  const timings = recoveries.flatMap((recovery) => recovery[kind] ?? [])
  return figuresOf(timings, ['seconds', 'writesP99Ms'])
}

await inSession(async (session) => {
  const ours: Recovery[] = []
  const theirs: Recovery[] = []
  for (let round = 1; round <= rounds; round++) {
    printStatus(`Round ${round} of ${rounds}.`)
    ours.push(await session.scoped((own) => recoveryOfQuorate(own, workload)))
    if (redis !== null) theirs.push(await session.scoped((own) => recoveryOfRedis(own, workload)))
  }
  const head = [`${whole(workload.keys)} keys`, 'Quorate, s', 'p99 of writes, ms', 'Redis, s', 'p99 of writes, ms']
  const rows = ROWS.map(([kind, name]) => [name, ...cellsOf(ours, kind), ...cellsOf(theirs, kind)])
  const table = markdown(head, rows)
  process.stdout.write(`${machineLine()}, ${redis ?? 'no Redis'}\n\n${table}\n`)
  if (flags.write) publishWithCaption('recovery', table, redis)
})
