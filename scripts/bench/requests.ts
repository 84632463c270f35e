// The requests benchmark: what one operation costs the servers in CPU time and heap allocation, on each way into Quorate,
// beside a released commit and beside etcd and Redis. Every scenario gets fresh servers, so that a row's result does not
// depend on which other scenarios run.

import { resolve } from 'node:path'
import { readArguments, refuse, wholeNumber } from '../command-line.ts'
import { checkOut, PROJECT_ROOT, whyUnavailable } from '../release/checkout.ts'
import { releaseOf } from '../release/releases.ts'
import { machineLine, printStatus, whole } from './parts/report.ts'
import { RedisServer } from './parts/servers.ts'
import { inSession, type Session } from './parts/session.ts'
import { etcdVersion, startEtcd } from './requests/etcd.ts'
import { measure, profile } from './requests/measure.ts'
import { startQuorate } from './requests/quorate.ts'
import { startRedis } from './requests/redis.ts'
import { GROUPS, rowName, type Scenario, selected } from './requests/rows.ts'
import type { Store } from './requests/store.ts'
import { comparisonOf, type Result, tablesOf } from './requests/tables.ts'

const NAMES = Object.entries(GROUPS).map(([group, scenarios]) => {
  const rows = scenarios.map(({ name, operations }) => `${name}[-${operations.join('|-')}]`)
  return `  ${group}: ${rows.join(' ')}`
})
const USAGE = `npm run bench -- requests [NAME…] [--against COMMIT|none] [--rounds 4] [--seconds 1] [--warm-up 2]
  [--keys COUNT] [--profile DIRECTORY]

A name is a row, a scenario, a group or "all". The default is "paths".
${NAMES.join('\n')}`
const { values: flags, positionals } = readArguments(
  {
    allowPositionals: true,
    options: {
      against: { type: 'string', default: releaseOf().commit.slice(0, 7) },
      rounds: { type: 'string', default: '4' },
      seconds: { type: 'string', default: '1' },
      /** In seconds, for each row. */
      'warm-up': { type: 'string', default: '2' },
      /** An upper limit on each scenario's number of keys, which shortens their loading. */
      keys: { type: 'string', default: '1000000' },
      profile: { type: 'string' },
    },
  },
  USAGE,
)
/** More than the writes that any scenario has in flight. */
const KEYS_MIN = 2000
const OTHER_STORES = { etcd: etcdVersion, redis: () => RedisServer.version()?.replace(/ server v=(\S+).*/, ' $1') }

const schedule = {
  rounds: wholeNumber('rounds', flags.rounds, 1, USAGE),
  seconds: wholeNumber('seconds', flags.seconds, 1, USAGE),
  warmUpSeconds: wholeNumber('warm-up', flags['warm-up'], 1, USAGE),
}
const keysMax = wholeNumber('keys', flags.keys, KEYS_MIN, USAGE)
const names = positionals.length === 0 ? ['paths'] : positionals
for (const name of names)
  if (selected([name]).length === 0) refuse(`there is no row, scenario or group "${name}"`, USAGE)
const unavailable = flags.against === 'none' ? null : whyUnavailable(flags.against)
if (unavailable !== null) refuse(unavailable, USAGE)

await inSession(async (session) => {
  const release = flags.against === 'none' ? null : checkOut(flags.against).root
  const versions = new Set([machineLine()])
  const results: Result[] = []
  for (const scenario of selected(names)) {
    const { via, name } = scenario
    const version = via === 'etcd' || via === 'redis' ? OTHER_STORES[via]() : machineLine()
    if (!version) printStatus(`${name}: skipped, because ${via} is not on the PATH (Debian: ${via}-server)`)
    else {
      versions.add(version)
      results.push(...(await session.scoped((scope) => resultsOf(scope, scenario, release))))
    }
  }
  const settings = `${[...versions].join(', ')}; ${schedule.rounds} rounds of ${schedule.seconds} s.`
  process.stdout.write(`${[settings, ...tablesOf(results), ...comparisonOf(results, flags.against)].join('\n\n')}\n`)
})

async function resultsOf(session: Session, scenario: Scenario, release: string | null): Promise<Result[]> {
  const stores = await startStores(session, scenario, release)
  const results: Result[] = []
  for (const operation of scenario.operations) {
    const name = rowName(scenario, operation)
    const sides = await measure(stores, operation, scenario.isPaced === true, schedule)
    const costs = sides.map((side) => `${side.cpuMicroseconds.toFixed(1)} µs and ${whole(side.heapBytes)} heap bytes`)
    printStatus(`${name}: ${costs.join(', against ')}`)
    for (const [at, { failed, firstFailure }] of sides.entries()) {
      if (failed === 0) continue
      printStatus(`${name}${at === 0 ? '' : ', baseline'}: ${whole(failed)} operations FAILED, first ${firstFailure}`)
      process.exitCode = 1
    }
    const [[figures, baseline], [store]] = [sides, stores]
    if (figures) results.push({ scenario, operation, figures, baseline })
    if (flags.profile !== undefined && store?.nodes.length)
      printStatus(await profile(store, operation, schedule.rounds * schedule.seconds, resolve(flags.profile, name)))
  }
  return results
}

/** The store under test, and then its baseline if it has one. */
async function startStores(session: Session, scenario: Scenario, release: string | null): Promise<Store[]> {
  const sized = (one: Scenario): Scenario => ({ ...one, keys: Math.min(one.keys, keysMax) })
  if (scenario.via === 'etcd') return [await startEtcd(session, sized(scenario))]
  if (scenario.via === 'redis') return [await startRedis(session, sized(scenario))]
  const root = scenario.control ? PROJECT_ROOT : release
  // They load together, because a node that has been idle for long can be slow when its work resumes.
  return Promise.all([
    startQuorate(session, sized(scenario), PROJECT_ROOT),
    ...(root === null ? [] : [startQuorate(session, sized(scenario.control ?? scenario), root)]),
  ])
}
