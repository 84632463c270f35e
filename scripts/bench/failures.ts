// The failures benchmark: the tail of latency at rest and from the moment that one member of three fails, beside etcd.

import { readArguments, refuse, wholeNumber } from '../support/command-line.ts'
import { measureEtcd } from './failures/etcd.ts'
import type { Recorder } from './failures/load.ts'
import { measurePools, measureQuorate } from './failures/quorate.ts'
import { fullTable, headlineTable, type Measured } from './failures/tables.ts'
import { etcdVersion } from './parts/etcd.ts'
import { publishBlock, publishWithCaption, WRITE } from './parts/manual.ts'
import { machineLine, printStatus } from './parts/report.ts'
import { inRounds, roundsOf } from './parts/rounds.ts'
import { inSession, type Session } from './parts/session.ts'

const PARTS = ['rate', 'pool']
const USAGE =
  'npm run bench -- failures [--only rate,pool] [--seconds 5] [--rounds 3] [--rate 200] [--period-ms 1000] [--write]'
const options = {
  only: { type: 'string', default: PARTS.join() },
  seconds: { type: 'string', default: '5' },
  rounds: { type: 'string', default: '3' },
  rate: { type: 'string', default: '200' },
  'period-ms': { type: 'string', default: '1000' },
  write: WRITE,
} as const
const { values: flags } = readArguments({ options }, USAGE)
const plan = {
  seconds: wholeNumber('seconds', flags.seconds, 1, USAGE),
  rounds: roundsOf(flags, USAGE),
  rate: wholeNumber('rate', flags.rate, 10, USAGE),
  periodMs: wholeNumber('period-ms', flags['period-ms'], 10, USAGE),
}
const parts = flags.only.split(',')
if (!parts.every((part) => PARTS.includes(part))) refuse(`--only takes ${PARTS.join(' or ')}, not ${flags.only}`, USAGE)
const etcd = etcdVersion()
if (flags.write && parts.includes('rate') && etcd === null)
  refuse('--write needs etcd on the PATH, because the tables compare with it', USAGE)

await inSession(async (session) => {
  process.stdout.write(`${machineLine()}\n`)
  if (parts.includes('rate')) await atFixedRate(session)
  if (parts.includes('pool')) await inPools(session)
})

function recorderOf(all: Measured[]): Recorder {
  return (row, state, tail) => {
    all.push({ row, state, ...tail })
    printStatus(`${row}, ${state.toLowerCase()}: p99 ${tail.p99Ms.toFixed(1)} ms, slowest ${tail.maxMs.toFixed(0)} ms`)
  }
}

async function atFixedRate(session: Session): Promise<void> {
  const all: Measured[] = []
  const record = recorderOf(all)
  await session.scoped((scope) => measureQuorate(scope, plan, record))
  if (etcd === null) printStatus('etcd is not on the PATH, so it is left out')
  else await inRounds(plan.rounds, () => measureEtcd(session, plan, record))
  const settings = `${plan.rate} calls a second, ${plan.rounds} rounds of ${plan.seconds} s`
  process.stdout.write(`${settings}\n\n${fullTable(all)}\n\n${headlineTable(all)}\n`)
  if (!flags.write) return
  publishWithCaption('failures', fullTable(all), etcd)
  publishBlock('failures-headline', headlineTable(all))
}

async function inPools(session: Session): Promise<void> {
  const all: Measured[] = []
  await measurePools(session, plan, recorderOf(all))
  process.stdout.write(`\n${fullTable(all)}\n`)
  if (flags.write) publishWithCaption('failures-pool', fullTable(all))
}
