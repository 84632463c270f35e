// The requests benchmark: the CPU time, rate and latency of each Quorate interface, alternating with a release, etcd
// and Redis. Scenarios share their nodes where they can, because V8 needs tens of thousands of requests to optimize a
// new process.

import { resolve } from 'node:path'
import { readArguments, refuse, wholeNumber } from '../support/command-line.ts'
import { checkOut, PROJECT_ROOT, whyUnavailable } from '../release/checkout.ts'
import { releaseOf } from '../release/releases.ts'
import { etcdVersion } from './parts/etcd.ts'
import { WRITE } from './parts/manual.ts'
import { machineLine, printStatus } from './parts/report.ts'
import { roundsOf } from './parts/rounds.ts'
import { redisName } from './parts/servers.ts'
import { inSession, type Session } from './parts/session.ts'
import { startEtcd } from './requests/etcd.ts'
import { BUILD_PATHS, footprintsOf } from './requests/footprint.ts'
import { type Contest, measure, profile, type Result } from './requests/measure.ts'
import { publish, publishRequestCosts } from './requests/publish.ts'
import { startQuorate, type Tree } from './requests/quorate.ts'
import { startRedis } from './requests/redis.ts'
import { isOfSize, selected, type Stage, STAGES } from './requests/rows.ts'
import type { Store } from './requests/store.ts'
import { footprintTable, rowsTable, sharingTable } from './requests/tables.ts'

const ROWS = STAGES.flatMap((stage) => selected(stage, ['all']))
const NAMES = [...Map.groupBy(ROWS, ({ scenario }) => scenario).values()].map(
  (rows) => `  ${rows.map(({ name }) => name).join(' ')}`,
)
const USAGE = `npm run bench -- requests [NAME…] [--against COMMIT|none] [--rounds 9] [--warm-up 20000] [--keys COUNT]
  [--turn-ms MS] [--profile DIRECTORY] [--write] [--write-costs]

A name is "all", "footprint", a row, or the first words of a row. The default is "resp http client". The rows are:
${NAMES.join('\n')}`
const { values: flags, positionals } = readArguments(
  {
    allowPositionals: true,
    options: {
      against: { type: 'string' },
      rounds: { type: 'string', default: '9' },
      'warm-up': { type: 'string', default: '20000' },
      /** An upper limit on each scenario's number of keys, which shortens their loading. */
      keys: { type: 'string', default: '1000000' },
      'turn-ms': { type: 'string' },
      profile: { type: 'string' },
      write: WRITE,
      'write-costs': WRITE,
    },
  },
  USAGE,
)
/** More than the writes that any scenario has in flight. */
const KEYS_MIN = 2000
const RIVALS = {
  etcd: { start: startEtcd, version: etcdVersion() },
  redis: { start: startRedis, version: redisName() },
}

const trialMs = flags['turn-ms']
const schedule = {
  rounds: roundsOf(flags, USAGE),
  warmUpOperations: wholeNumber('warm-up', flags['warm-up'], 0, USAGE),
  trialSeconds: trialMs === undefined ? undefined : wholeNumber('turn-ms', trialMs, 10, USAGE) / 1000,
}
const keysMax = wholeNumber('keys', flags.keys, KEYS_MIN, USAGE)
const names = positionals.length === 0 ? ['resp', 'http', 'client'] : positionals
for (const name of names)
  if (name !== 'footprint' && STAGES.every((stage) => selected(stage, [name]).length === 0))
    refuse(`no row's name begins with "${name}"`, USAGE)
const isPublished = flags.write || flags['write-costs']
if (isPublished && !names.includes('all'))
  refuse('the figures come from one run, so --write needs the name "all"', USAGE)
if (isPublished && (flags.against ?? 'none') !== 'none')
  refuse('the manual does not compare Quorate with its own releases, so leave out --against or --write', USAGE)
const against = isPublished ? 'none' : flags.against
const { commit, version: release } = against ? { commit: against, version: against } : releaseOf()
const unavailable = commit === 'none' ? null : whyUnavailable(commit)
if (unavailable !== null) refuse(unavailable, USAGE)
const hasFootprint = names.includes('footprint') || names.includes('all')
const chosen = STAGES.flatMap((stage) => selected(stage, names))
const rivals = [...new Set(chosen.flatMap(({ scenario }) => scenario.rival ?? []))]
for (const rival of rivals.filter((one) => !RIVALS[one].version)) {
  const missing = `${rival} is not on the PATH (Debian: ${rival}-server)`
  if (flags.write) refuse(`--write needs every store that the manual compares with, but ${missing}`, USAGE)
  printStatus(`${rival}: skipped, because ${missing}`)
}

await inSession(async (session) => {
  const trees: Tree[] = [{ name: 'Quorate', root: PROJECT_ROOT, isProfiled: flags.profile !== undefined }]
  if (commit !== 'none') trees.push({ name: release, root: checkOut(commit, hasFootprint ? BUILD_PATHS : []).root })
  const machine = `${[machineLine(), ...rivals.flatMap((rival) => RIVALS[rival].version ?? [])].join(', ')}.`
  process.stdout.write(`${machine}\n`)
  const results = chosen.length > 0 ? await session.scoped((scope) => resultsOf(scope, trees)) : []
  if (results.length > 0) report(results)
  const footprints = hasFootprint ? await session.scoped((scope) => footprintsOf(scope, trees)) : []
  if (hasFootprint) process.stdout.write(`\n${footprintTable(footprints)}\n`)
  if (flags.write) publish(machine, results, footprints)
  if (flags['write-costs']) publishRequestCosts(machineLine(), results)
})

/** All stages run at once and share their rounds, or a slow minute of the machine would pass for the cost of a size. */
async function resultsOf(session: Session, trees: Tree[]): Promise<Result[]> {
  const contests: Contest[] = []
  for (const stage of STAGES) contests.push(...(await contestsOf(session, stage, trees)))
  const results = await measure(contests, schedule)
  for (const { row, stores } of contests)
    if (flags.profile !== undefined && stores[0])
      printStatus(await profile(stores[0], row, resolve(flags.profile, row.name)))
  return results
}

async function contestsOf(session: Session, stage: Stage, trees: Tree[]): Promise<Contest[]> {
  const rows = selected(stage, names)
  if (rows.length === 0) return []
  const clusters = await Promise.all(trees.map((tree) => startQuorate(session, tree, stage)))
  const contests: Contest[] = []
  for (const [scenario, own] of Map.groupBy(rows, (row) => row.scenario)) {
    printStatus(`Loading the keys of ${scenario.name}.`)
    const sized = { ...scenario, keys: Math.min(scenario.keys, keysMax) }
    const stores: Store[] = []
    for (const open of clusters) stores.push(await open(sized))
    const rival = scenario.rival && RIVALS[scenario.rival]
    if (rival?.version) stores.push(await rival.start(session, sized, stage.nodes))
    contests.push(...own.map((row) => ({ row, stores })))
  }
  return contests
}

function report(results: readonly Result[]): void {
  process.stdout.write(`\n${rowsTable(results, release)}\n`)
  if (results.some(({ row }) => isOfSize(row))) process.stdout.write(`\n${sharingTable(results)}\n`)
  for (const { row, sides } of results)
    for (const failure of sides.flatMap(({ failures }) => failures)) {
      printStatus(`${row.name}: ${failure}`)
      process.exitCode = 1
    }
}
