// The steps of the release check: the checks, the installers, the other runtimes, the suites in groups, the mutants in
// shares, the explorer of membership, and each torture scenario.
//
// Suites and mutants run one process each, and as many at a time as vitest would have workers, so no core idles while
// a group's last file finishes. Scenarios follow, because their load would starve the suites. Within a phase the
// longest steps start first. The unit of a step's load is one such worker.

import { globSync } from 'node:fs'
import { SHORT_TORTURE_SUITES } from '../../../test/suites.ts'
import { PROJECT } from '../../check/process.ts'
import { MUTANTS } from '../../mutants/list.ts'
import { shareOf } from '../../mutants/selection.ts'
import type { ScenarioName } from '../../torture/scenarios.ts'
import type { Step } from './step.ts'

const NODE = ['node', '--disable-warning=ExperimentalWarning'] as const
const MUTANT_SHARES = 6
const MUTANT_SHARE_MINUTES = 12
const EXPLORATION_MINUTES = 20
const EXPLORATIONS = [
  { name: 'long', options: '--members 3 --steps 6 --commands 2 --w quorum --levels 6 --disks 0' },
  { name: 'commands', options: '--members 3 --steps 5 --commands 3 --w quorum --levels 6 --disks 0' },
  { name: 'wide', options: '--members 3,4,5,6 --steps 4 --commands 2' },
  { name: 'walks', options: '--steps 1 --walks 300' },
]

/** In this file, `minutes` estimates a step's time on two slow cores, beside other steps. It sets order and deadline. */
interface SuiteGroup {
  readonly name: string
  readonly minutes: number
  /** A file belongs to the first group that matches it. */
  readonly pattern: string
}

const SUITE_GROUPS: readonly SuiteGroup[] = [
  { name: 'seeds', minutes: 10, pattern: 'test/simulator/seeds.test.ts' },
  { name: 'simulator', minutes: 11, pattern: 'test/simulator/**/*.test.ts' },
  { name: 'partitions', minutes: 8, pattern: 'test/partitions/*.test.ts' },
  { name: 'disk-faults', minutes: 11, pattern: 'test/dynamo/storage/{every-disk-fault,crash-in-corruption}.test.ts' },
  { name: 'engine', minutes: 8, pattern: 'test/{core,dynamo,extensions,support}/**/*.test.ts' },
  { name: 'scenarios-a-l', minutes: 8, pattern: 'test/system/scenarios/**/[a-l]*.test.ts' },
  { name: 'scenarios-m-z', minutes: 8, pattern: 'test/system/scenarios/**/*.test.ts' },
  { name: 'upgrades', minutes: 11, pattern: 'test/system/integration/upgrade.test.ts' },
  { name: 'package', minutes: 8, pattern: 'test/system/integration/package.test.ts' },
  { name: 'manual', minutes: 7, pattern: 'test/system/integration/{failures/*,production,walk}.test.ts' },
  { name: 'integration-a-m', minutes: 8, pattern: 'test/system/integration/[a-m]*.test.ts' },
  { name: 'integration-n-z', minutes: 8, pattern: 'test/system/integration/**/*.test.ts' },
  { name: 'compatibility', minutes: 6, pattern: 'test/system/release/**/*.test.ts' },
  { name: 'server', minutes: 9, pattern: 'test/server/**/*.test.ts' },
  { name: 'clients', minutes: 10, pattern: 'test/clients/**/*.test.ts' },
  { name: 'rest', minutes: 9, pattern: 'test/**/*.test.ts' },
]

/** Two cores take two scenarios with the full workload, and beside them one that mostly waits. */
const BUSY = 1.25
const WAITING = 0.5
/** For scenarios that measure latency or throughput. */
const ALONE = Infinity
/** A node in a network namespace holds a copy of every mount, which keeps a power cut from ending (`power-cut.ts`). */
const MOUNTS = 'mounts'
/** The upgrades may install a release's dependencies into the same folder. */
const RELEASES = 'releases'

interface ScenarioCost {
  readonly minutes: number
  readonly load: number
  readonly exclusive?: string
}

const SCENARIO_COSTS: Readonly<Record<ScenarioName, ScenarioCost>> = {
  steps: { minutes: 85, load: BUSY },
  transactions: { minutes: 50, load: BUSY },
  kill: { minutes: 37, load: BUSY },
  partition: { minutes: 32, load: BUSY, exclusive: MOUNTS },
  snapshots: { minutes: 32, load: BUSY },
  members: { minutes: 24, load: BUSY },
  power: { minutes: 19, load: BUSY, exclusive: MOUNTS },
  reachability: { minutes: 9, load: WAITING, exclusive: MOUNTS },
  disk: { minutes: 8, load: BUSY, exclusive: MOUNTS },
  identity: { minutes: 8, load: BUSY },
  atomic: { minutes: 7, load: BUSY },
  upgrade: { minutes: 6, load: BUSY, exclusive: RELEASES },
  'upgrade-no-secret': { minutes: 6, load: BUSY, exclusive: RELEASES },
  pause: { minutes: 5, load: BUSY },
  wipe: { minutes: 3, load: BUSY },
  listing: { minutes: 3, load: BUSY },
  checkpoints: { minutes: 2, load: WAITING },
  hostile: { minutes: 2, load: WAITING },
  elastic: { minutes: 9, load: ALONE },
  overload: { minutes: 4, load: ALONE },
}

export function releaseSteps(seed: number): Step[] {
  const checks: Step = {
    name: 'checks',
    command: [...NODE, 'scripts/check/run.ts'],
    deadlineMs: deadlineMsFor(2),
    phase: 'suites',
    load: 1,
  }
  const installers: Step = {
    name: 'installers',
    command: [...NODE, 'scripts/ci/installers/run.ts'],
    deadlineMs: deadlineMsFor(15),
    phase: 'suites',
    load: 1,
  }
  const runtimes: Step = {
    name: 'runtimes',
    command: [...NODE, 'scripts/ci/runtimes/run.ts'],
    deadlineMs: deadlineMsFor(4),
    phase: 'suites',
    load: 1,
  }
  const partitionMutants: Step = {
    name: 'partition-mutants',
    command: [...NODE, 'scripts/mutants/run.ts', '--partitions', '--jobs', '1'],
    deadlineMs: deadlineMsFor(10),
    phase: 'suites',
    load: 1,
  }
  const suitesAndMutants = [...suiteSteps(), ...mutantSteps(), partitionMutants, ...explorerSteps()].sort(
    (a, b) => b.deadlineMs - a.deadlineMs,
  )
  return [checks, installers, runtimes, ...suitesAndMutants, ...tortureSteps(seed)]
}

/** A deadline only has to end a hang, so it leaves room for a much slower machine. */
function deadlineMsFor(minutes: number): number {
  return (3 * minutes + 10) * 60_000
}

function suiteSteps(): Step[] {
  // The torture steps run the same scenarios in their long form.
  const taken = new Set(globSync(SHORT_TORTURE_SUITES, { cwd: PROJECT }))
  return SUITE_GROUPS.map(({ name, minutes, pattern }) => {
    const files = globSync(pattern, { cwd: PROJECT }).filter((file) => !taken.has(file))
    // Without a file, vitest would run all of them.
    if (files.length === 0) throw new Error(`the suite group "${name}" has no file; change its pattern ${pattern}`)
    for (const file of files) taken.add(file)
    return {
      name: `suites-${name}`,
      command: [...NODE, 'scripts/ci/test.ts', 'files', ...files.sort()],
      env: { QUORATE_TEST_RELEASE: '1', VITEST_MAX_WORKERS: '1' },
      deadlineMs: deadlineMsFor(minutes),
      phase: 'suites',
      load: 1,
    }
  })
}

function mutantSteps(): Step[] {
  return Array.from({ length: MUTANT_SHARES }, (_, share) => {
    const names = shareOf(MUTANTS, MUTANT_SHARES, share).map(({ name }) => name)
    return {
      name: `mutants-${share + 1}`,
      command: [...NODE, 'scripts/mutants/run.ts', '--jobs', '1', ...names],
      deadlineMs: deadlineMsFor(MUTANT_SHARE_MINUTES),
      phase: 'suites',
      load: 1,
    }
  })
}

function explorerSteps(): Step[] {
  return EXPLORATIONS.map(({ name, options }) => ({
    name: `explore-${name}`,
    command: [...NODE, '--max-old-space-size=6000', 'scripts/explore/run.ts', ...options.split(' ')],
    deadlineMs: deadlineMsFor(EXPLORATION_MINUTES),
    phase: 'suites',
    load: 1,
  }))
}

function tortureSteps(seed: number): Step[] {
  return Object.entries(SCENARIO_COSTS).map(([name, { minutes, ...sharing }]) => ({
    name: `torture-${name}`,
    command: [...NODE, 'scripts/torture/run.ts', name, '--seed', String(seed), '--bundle', '--no-skips'],
    deadlineMs: deadlineMsFor(minutes),
    phase: 'torture',
    ...sharing,
  }))
}
