// Measures how long a node takes to get its data: from its own disk, from its peers after losing its disk, and as a new
// member. Redis does the same with its append-only file and with a full synchronization.

import { readArguments, refuse, wholeNumber } from '../command-line.ts'
import { recoveryOfQuorate } from './recovery/quorate.ts'
import { recoveryOfRedis } from './recovery/redis.ts'
import type { Recovery, Timing } from './recovery/timing.ts'
import { machineLine, markdown, printStatus, whole } from './parts/report.ts'
import { redisName } from './parts/servers.ts'
import { inSession } from './parts/session.ts'
import { publishBlock } from './requests/publish.ts'

const USAGE = 'npm run bench -- recovery [--keys 300000] [--rate 50] [--write]'
const options = {
  keys: { type: 'string', default: '300000' },
  rate: { type: 'string', default: '50' },
  write: { type: 'boolean', default: false },
} as const
const { values: flags } = readArguments({ options }, USAGE)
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

function cellsOf(timing: Timing | undefined): string[] {
  return [timing?.seconds.toFixed(1) ?? '', timing?.writesP99Ms?.toFixed(1) ?? '']
}

await inSession(async (session) => {
  printStatus('Measuring Quorate.')
  const ours = await session.scoped((own) => recoveryOfQuorate(own, workload))
  printStatus(redis === null ? 'Redis is not installed.' : 'Measuring Redis.')
  const theirs = redis === null ? null : await session.scoped((own) => recoveryOfRedis(own, workload))
  const head = [`${whole(workload.keys)} keys`, 'Quorate, s', 'p99 of writes, ms', 'Redis, s', 'p99 of writes, ms']
  const rows = ROWS.map(([kind, name]) => [name, ...cellsOf(ours[kind]), ...cellsOf(theirs?.[kind])])
  const report = `${markdown(head, rows)}\n\nMachine: ${machineLine()}, ${redis ?? 'no Redis'}.`
  process.stdout.write(`${report}\n`)
  if (flags.write) publishBlock('recovery', report)
})
