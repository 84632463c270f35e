// The failures benchmark: the tail of latency at rest and from the moment that one member of three fails, beside etcd.

import { readArguments, refuse, wholeNumber } from '../support/command-line.ts'
import { measureEtcd } from './failures/etcd.ts'
import type { Recorder } from './failures/load.ts'
import { measureQuorate } from './failures/quorate.ts'
import { headlineTable, type Measured } from './failures/tables.ts'
import { etcdVersion } from './parts/etcd.ts'
import { publishBlock, WRITE } from './parts/manual.ts'
import { machineLine, printStatus } from './parts/report.ts'
import { inRounds, roundsOf } from './parts/rounds.ts'
import { inSession } from './parts/session.ts'

const USAGE = 'npm run bench -- failures [--seconds 5] [--rounds 3] [--rate 200] [--warm-up-seconds 15] [--write]'
const options = {
  seconds: { type: 'string', default: '5' },
  rounds: { type: 'string', default: '3' },
  rate: { type: 'string', default: '200' },
  'warm-up-seconds': { type: 'string', default: '15' },
  write: WRITE,
} as const
const { values: flags } = readArguments({ options }, USAGE)
const plan = {
  seconds: wholeNumber('seconds', flags.seconds, 1, USAGE),
  rounds: roundsOf(flags, USAGE),
  rate: wholeNumber('rate', flags.rate, 10, USAGE),
  warmUpSeconds: wholeNumber('warm-up-seconds', flags['warm-up-seconds'], 1, USAGE),
}
const etcd = etcdVersion()
if (flags.write && etcd === null) refuse('--write needs etcd on the PATH, because the table compares with it', USAGE)

await inSession(async (session) => {
  process.stdout.write(`${machineLine()}\n`)
  const all: Measured[] = []
  const record: Recorder = (row, state, tail) => {
    all.push({ row, state, ...tail })
    printStatus(`${row}, ${state.toLowerCase()}: p99 ${tail.p99Ms.toFixed(1)} ms, slowest ${tail.maxMs.toFixed(0)} ms`)
  }
  await session.scoped((scope) => measureQuorate(scope, plan, record))
  if (etcd === null) printStatus('etcd is not on the PATH, so it is left out')
  else await inRounds(plan.rounds, () => measureEtcd(session, plan, record))
  process.stdout.write(
    `${plan.rate} calls a second, ${plan.rounds} rounds of ${plan.seconds} s\n\n${headlineTable(all)}\n`,
  )
  if (flags.write) publishBlock('failures', headlineTable(all))
})
