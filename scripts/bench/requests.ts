// The requests benchmark: the servers' CPU time and heap allocation per operation for each Quorate interface, compared
// with a release, etcd and Redis. Scenarios share their nodes where they can, because V8 needs tens of thousands of
// requests to optimize a new process.

import { resolve } from 'node:path'
import { readArguments, refuse, wholeNumber } from '../command-line.ts'
import { checkOut, PROJECT_ROOT, whyUnavailable } from '../release/checkout.ts'
import { releaseOf } from '../release/releases.ts'
import { machineLine, printStatus } from './parts/report.ts'
import { redisVersion } from './parts/servers.ts'
import { inSession, type Session } from './parts/session.ts'
import { etcdVersion, startEtcd } from './requests/etcd.ts'
import { type Footprint, footprintOf } from './requests/footprint.ts'
import { measure, profile } from './requests/measure.ts'
import { type OpenStore, startQuorate } from './requests/quorate.ts'
import { startRedis } from './requests/redis.ts'
import { GROUPS, rowName, type Scenario, selected } from './requests/rows.ts'
import type { Store } from './requests/store.ts'
import { comparisonOf, footprintTable, plannerRowsOf, progressOf, type Result, tablesOf } from './requests/tables.ts'

const NAMES = Object.entries(GROUPS).map(([group, scenarios]) => {
  const rows = scenarios.map(({ name, operations }) => `${name}[-${operations.join('|-')}]`)
  return `  ${group}: ${rows.join(' ')}`
})
const USAGE = `npm run bench -- requests [NAME…] [--against COMMIT|none] [--rounds 5] [--seconds 1] [--warm-up 40000]
  [--keys COUNT] [--profile DIRECTORY]

A name is a row, a scenario, a group, "footprint" or "all". The default is "paths".
${NAMES.join('\n')}`
const { values: flags, positionals } = readArguments(
  {
    allowPositionals: true,
    options: {
      against: { type: 'string', default: releaseOf().commit.slice(0, 7) },
      rounds: { type: 'string', default: '5' },
      seconds: { type: 'string', default: '1' },
      'warm-up': { type: 'string', default: '40000' },
      /** An upper limit on each scenario's number of keys, which shortens their loading. */
      keys: { type: 'string', default: '1000000' },
      profile: { type: 'string' },
    },
  },
  USAGE,
)
/** More than the writes that any scenario has in flight. */
const KEYS_MIN = 2000
const OTHER_STORES = { etcd: etcdVersion, redis: () => redisVersion()?.replace(/ server v=(\S+).*/, ' $1') }

const schedule = {
  rounds: wholeNumber('rounds', flags.rounds, 1, USAGE),
  seconds: wholeNumber('seconds', flags.seconds, 1, USAGE),
  warmUpOperations: wholeNumber('warm-up', flags['warm-up'], 0, USAGE),
}
const keysMax = wholeNumber('keys', flags.keys, KEYS_MIN, USAGE)
const names = positionals.length === 0 ? ['paths'] : positionals
for (const name of names)
  if (name !== 'footprint' && selected([name]).length === 0)
    refuse(`there is no row, scenario or group "${name}"`, USAGE)
const unavailable = flags.against === 'none' ? null : whyUnavailable(flags.against)
if (unavailable !== null) refuse(unavailable, USAGE)

await inSession(async (session) => {
  const roots = [PROJECT_ROOT, ...(flags.against === 'none' ? [] : [checkOut(flags.against).root])]
  let shared: Promise<OpenStore[]> | undefined
  const sharedNodes = (): Promise<OpenStore[]> =>
    (shared ??= Promise.all(roots.map((root) => startQuorate(session, root, {}))))
  const versions = new Set([machineLine()])
  const results: Result[] = []
  for (const scenario of selected(names)) {
    const { via, name } = scenario
    const version = via === 'etcd' || via === 'redis' ? OTHER_STORES[via]() : machineLine()
    if (!version) printStatus(`${name}: skipped, because ${via} is not on the PATH (Debian: ${via}-server)`)
    else {
      versions.add(version)
      await session.scoped(async (scope) => {
        const stores = await storesOf(scope, scenario, roots, sharedNodes)
        results.push(...(await resultsOf(stores, scenario)))
      })
    }
  }
  const footprints: Footprint[] = []
  if (names.includes('footprint') || names.includes('all')) {
    for (const root of roots) footprints.push(await session.scoped((scope) => footprintOf(scope, root)))
  }
  const settings = `${[...versions].join(', ')}; medians of ${schedule.rounds} × ${schedule.seconds} s.`
  const parts = [
    tablesOf(results),
    comparisonOf(results, flags.against),
    footprintTable(footprints),
    plannerRowsOf(results),
  ]
  process.stdout.write(`${[settings, ...parts.flat()].join('\n\n')}\n`)
})

async function resultsOf(stores: readonly Store[], scenario: Scenario): Promise<Result[]> {
  const results: Result[] = []
  for (const operation of scenario.operations) {
    const name = rowName(scenario, operation)
    const sides = await measure(stores, operation, scenario.isPaced === true, schedule)
    for (const [at, side] of sides.entries()) printStatus(progressOf(at === 0 ? name : `${name}, baseline`, side))
    if (sides.some(({ failed }) => failed > 0)) process.exitCode = 1
    const [[figures, baseline], [store]] = [sides, stores]
    if (figures) results.push({ scenario, operation, figures, baseline })
    if (flags.profile !== undefined && store?.nodes.length)
      printStatus(await profile(store, operation, schedule.rounds * schedule.seconds, resolve(flags.profile, name)))
  }
  return results
}

/** The store under test, and then its baseline if it has one. */
async function storesOf(
  session: Session,
  scenario: Scenario,
  roots: readonly string[],
  sharedNodes: () => Promise<OpenStore[]>,
): Promise<Store[]> {
  const sized = (one: Scenario): Scenario => ({ ...one, keys: Math.min(one.keys, keysMax) })
  if (scenario.via === 'etcd') return [await startEtcd(session, sized(scenario))]
  if (scenario.via === 'redis') return [await startRedis(session, sized(scenario))]
  const alone = async (root: string, one: Scenario): Promise<Store> =>
    (await startQuorate(session, root, one))(session, sized(one))
  if (scenario.control) return Promise.all([alone(PROJECT_ROOT, scenario), alone(PROJECT_ROOT, scenario.control)])
  if (scenario.isAlone) return Promise.all(roots.map((root) => alone(root, scenario)))
  return Promise.all((await sharedNodes()).map((open) => open(session, sized(scenario))))
}
