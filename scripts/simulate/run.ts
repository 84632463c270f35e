// The simulator's command line. It runs seeds in worker processes and reports faults, violations and replay commands.
// The exit status is 0 only if every seed ran and no guarantee was violated.
//
// The simulator is imported only after the options are read, because a mutant applies only to modules that load later.

import { existsSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { useCompileCache } from '../../src/tools/cli/startup/runtime.ts'
import { MERGE_SEEDS_DEFAULT, parseSeeds, type Seeds, SEEDS_MAX } from '../../src/tools/cli/arguments/seed-range.ts'
import { GUARANTEES } from '../../src/simulator/reports/violation.ts'
import type { Workload } from '../simulator/workloads.ts'
import { readArguments, refuse, wholeNumber } from '../support/command-line.ts'
import type { SeedRange } from './many-seeds.ts'
import { applyMutant } from '../mutants/mutant.ts'
import { mutantNamed } from '../mutants/selection.ts'

const USAGE = `simulate --seeds A..B | --hours H [--from N] | --seed N [--trace | --shrink] [--verify] [--jobs N] [--stop-first] [--json]
simulate --mutant NAME, with any of these
simulate --merge FILE [--seeds A..B | --seed N]
simulate --crash-points [--workload NAME] [--variants N] [--sample N] [--point NAME] [--jobs N] [--json]

  --seeds A..B   run these seeds (default 1..300)
  --hours H      run seeds until H hours have been simulated
  --from N       with --hours: the first seed (default 1)
  --seed N       run one seed and print the hash over all its events
  --atomic       run the short workload of atomic buckets instead, and check that it is linearizable
  --data-types   run the short workload of counters, sets and maps instead, and check it against the clients' ledger
  --buckets      run the short workload that creates, clears and deletes buckets with members absent instead
  --transactions run the short workload of transactions and snapshots instead, and check that it is strictly serializable
  --operator     run the short workload of a careless operator instead, and check that no command loses a strict write
  --damage       run the short workload that damages every copy of some keys instead, and check that no loss is silent
  --on-disk      of the ordinary seeds, run only those that keep values on disk, about a third
  --quotas       of the ordinary, atomic or data type seeds, run only those with quotas and standbys, about a sixth of those above 40
  --followers    of any workload's seeds, run only those with ordered listings, watchers and feed consumers, about a third
  --shrink       with --seed: reduce a failing seed to a minimal scenario and print it
  --html FILE    with --seed: draw the shrunk scenario, or the whole seed: a column for each client and node, arrows for messages
  --guarantee G  with --shrink: the guarantee to shrink for (default: the first one violated)
  --tries N      with --shrink: the maximum number of scenarios to try (default 400)
  --trace        with --seed: print every event and peer message with its simulated time
  --trace-all    with --seed: also every frame and every disk operation
  --verify       run each seed twice, in two processes, and compare the hashes
  --jobs N       worker processes (default 2)
  --stop-first   stop at the first violation
  --stop-at G,…  stop at the first violation of one of these guarantees
  --json         print the results as JSON lines
  --mutant NAME  run with this deliberate bug (npm run mutants -- --help lists them)

  --merge FILE    test the merge function that this module exports (default seeds 1..10): whether it
                  converges, and which edits it loses

  --crash-points  fixed workloads, crashed at every operation of a disk
  --workload NAME run only this workload, such as records, hints, values or joining
  --variants N    try at most N disk states before and after each operation (default: all, up to 10)
  --sample N      try at most N crashes per workload
  --point NAME    replay one crash point, by the name that a failure prints
`

const SHORT_WORKLOADS = ['atomic', 'data-types', 'buckets', 'transactions', 'operator', 'damage'] as const
const MANY = [...SHORT_WORKLOADS, 'verify', 'jobs', 'stop-first', 'stop-at', 'json']

/**
 * The modes in order of precedence, each with the options that it accepts. Other options are refused instead of being
 * ignored.
 */
const TAKES: Readonly<Record<string, readonly string[]>> = {
  'crash-points': ['workload', 'variants', 'sample', 'point', 'jobs', 'json'],
  merge: ['seed', 'seeds'],
  shrink: ['seed', 'html', 'guarantee', 'tries'],
  html: ['seed'],
  trace: ['seed', 'trace-all', ...SHORT_WORKLOADS],
  'trace-all': ['seed', ...SHORT_WORKLOADS],
  seed: MANY,
  hours: ['from', 'on-disk', 'quotas', 'followers', ...MANY],
  seeds: ['on-disk', 'quotas', 'followers', ...MANY],
}

// If the reader closes the pipe (`--trace | head`), exit as on SIGPIPE: nothing failed, but the run is incomplete.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code === 'EPIPE') process.exit(141)
  throw error
})

useCompileCache()
process.exitCode = await main()

async function main(): Promise<number> {
  const { values } = readArguments(
    {
      options: {
        seeds: { type: 'string' },
        seed: { type: 'string' },
        hours: { type: 'string' },
        from: { type: 'string' },
        atomic: { type: 'boolean' },
        'data-types': { type: 'boolean' },
        buckets: { type: 'boolean' },
        transactions: { type: 'boolean' },
        operator: { type: 'boolean' },
        damage: { type: 'boolean' },
        'on-disk': { type: 'boolean' },
        quotas: { type: 'boolean' },
        followers: { type: 'boolean' },
        shrink: { type: 'boolean' },
        html: { type: 'string' },
        guarantee: { type: 'string' },
        tries: { type: 'string' },
        mutant: { type: 'string' },
        trace: { type: 'boolean' },
        'trace-all': { type: 'boolean' },
        verify: { type: 'boolean' },
        jobs: { type: 'string' },
        'stop-first': { type: 'boolean' },
        'stop-at': { type: 'string' },
        json: { type: 'boolean' },
        merge: { type: 'string' },
        'crash-points': { type: 'boolean' },
        workload: { type: 'string' },
        variants: { type: 'string' },
        sample: { type: 'string' },
        point: { type: 'string' },
      },
    },
    USAGE,
  )
  refuseIdle(Object.keys(values).filter((name) => name !== 'mutant'))
  const guarantees = values['stop-at']?.split(',') ?? null
  for (const name of [...(guarantees ?? []), values.guarantee ?? 'G1'])
    if (!GUARANTEES.includes(name))
      refuse(`there is no guarantee "${name}"; choose from ${GUARANTEES.join(', ')}`, USAGE)
  const jobs = wholeNumber('jobs', values.jobs ?? '2', 1, USAGE)
  if (values.mutant !== undefined) applyMutant(mutantNamed(values.mutant, USAGE))
  if (values['crash-points']) {
    const { CRASH_WORKLOADS, crashEverywhere, crashOnePoint, crashPointNamed } = await import('./crash-points.ts')
    if (values.point !== undefined) {
      const point = crashPointNamed(values.point)
      if (point === null) refuse(`--point takes a name like records:17:before:killed; not "${values.point}"`, USAGE)
      return crashOnePoint(point)
    }
    const { workload } = values
    if (workload !== undefined && !CRASH_WORKLOADS.includes(workload))
      refuse(`--workload takes ${CRASH_WORKLOADS.join(', ')}; not "${workload}"`, USAGE)
    return crashEverywhere({
      jobs,
      most: values.sample === undefined ? Infinity : wholeNumber('sample', values.sample, 1, USAGE),
      variantsMax: values.variants === undefined ? Infinity : wholeNumber('variants', values.variants, 1, USAGE),
      workloads: workload === undefined ? [] : [workload],
      json: values.json === true,
    })
  }
  if (values.merge !== undefined) {
    const { simulateMerge } = await import('../../src/tools/cli/merge-simulation.ts')
    return simulateMerge(values.merge, seedsOf(values.seed ?? values.seeds ?? MERGE_SEEDS_DEFAULT), process)
  }
  const seed = values.seed === undefined ? null : wholeNumber('seed', values.seed, 0, USAGE)
  const html = values.html ?? null
  if (html !== null && !existsSync(dirname(resolve(html))))
    refuse(`--html: there is no ${dirname(resolve(html))}`, USAGE)
  if (seed !== null && !values.verify && !values.json) {
    const triesMax = wholeNumber('tries', values.tries ?? '400', 1, USAGE)
    const { drawSeed, shrinkSeed, traceSeed } = await import('./one-seed.ts')
    if (values.shrink) return shrinkSeed(seed, { guarantee: values.guarantee ?? null, triesMax, html })
    if (html !== null) return drawSeed(seed, html)
    return traceSeed(seed, values.trace === true, values['trace-all'] === true, workloadOf(values))
  }
  if (values['on-disk'] && workloadOf(values) !== 'ordinary')
    refuse(`--on-disk does not go with --${workloadOf(values)}`, USAGE)
  if (values.quotas && !['ordinary', 'atomic', 'data-types'].includes(workloadOf(values)))
    refuse(`--quotas does not go with --${workloadOf(values)}`, USAGE)
  const range = rangeOf(seed, values)
  const { runMany } = await import('./many-seeds.ts')
  const { planOf } = await import('../../src/simulator/plans/full-plan.ts')
  const { hasQuotas } = await import('../../src/simulator/plans/quota-plan.ts')
  const isGood = await runMany(range, {
    isWanted: (one) =>
      (!values['on-disk'] || planOf(one).valueLimits !== null) &&
      (!values.quotas || hasQuotas(one)) &&
      (!values.followers || planOf(one).followers !== null),
    jobs,
    stopAt: guarantees === null ? (values['stop-first'] ? 'any' : null) : new Set(guarantees),
    json: values.json === true,
    verify: values.verify === true,
    workload: workloadOf(values),
  })
  return isGood ? 0 : 1
}

/** Refuses options that the selected mode does not use. */
function refuseIdle(given: readonly string[]): void {
  const what = Object.keys(TAKES).find((name) => given.includes(name)) ?? 'seeds'
  if (TAKES[what]?.includes('seed') && what !== 'merge' && !given.includes('seed'))
    refuse(`--${what} needs --seed`, USAGE)
  const idle = given.find((name) => name !== what && !TAKES[what]?.includes(name))
  if (idle === undefined) return
  const users = Object.keys(TAKES).filter((name) => TAKES[name]?.includes(idle))
  refuse(
    given.includes(what) ? `--${idle} does not go with --${what}` : `--${idle} needs --${users.join(' or --')}`,
    USAGE,
  )
}

function rangeOf(seed: number | null, values: { seeds?: string; hours?: string; from?: string }): SeedRange {
  if (seed !== null) return { from: seed, count: 1, simulatedMs: Infinity }
  if (values.hours === undefined) return { ...seedsOf(values.seeds ?? '1..300'), simulatedMs: Infinity }
  const hours = Number(values.hours)
  if (!(hours > 0)) refuse('--hours takes a number above 0', USAGE)
  return { from: wholeNumber('from', values.from ?? '1', 0, USAGE), count: SEEDS_MAX, simulatedMs: hours * 3_600_000 }
}

function seedsOf(text: string): Seeds {
  const seeds = parseSeeds(text)
  return typeof seeds === 'string' ? refuse(seeds, USAGE) : seeds
}

function workloadOf(flags: Partial<Record<Workload, boolean>>): Workload {
  return SHORT_WORKLOADS.find((name) => flags[name]) ?? 'ordinary'
}
