// The scenarios by name, with the size of their long and short forms.

import type { Scenario } from './scenario.ts'
import { ageing } from './scenarios/ageing.ts'
import { atomic } from './scenarios/atomic.ts'
import { checkpoints } from './scenarios/checkpoints.ts'
import { disk } from './scenarios/disk.ts'
import { elastic } from './scenarios/elastic.ts'
import { hostile } from './scenarios/hostile.ts'
import { identity } from './scenarios/identity.ts'
import { kill } from './scenarios/kill.ts'
import { listing } from './scenarios/listing.ts'
import { members } from './scenarios/members.ts'
import { overload } from './scenarios/overload.ts'
import { partition } from './scenarios/partition.ts'
import { pause } from './scenarios/pause.ts'
import { power } from './scenarios/power.ts'
import { reachability } from './scenarios/reachability.ts'
import { snapshots } from './scenarios/snapshots.ts'
import { steps } from './scenarios/steps.ts'
import { transactions } from './scenarios/transactions.ts'
import { upgrade, upgradeNoSecret } from './scenarios/upgrade.ts'
import { wipe } from './scenarios/wipe.ts'

interface Entry {
  readonly scenario: Scenario
  readonly seconds: number
  /** The default number of faults of each kind, or 0 if the scenario does not count faults. */
  readonly cycles: number
  readonly shortCycles?: number
}

const ENTRIES = {
  kill: { scenario: kill, seconds: 0, cycles: 200, shortCycles: 5 },
  partition: { scenario: partition, seconds: 0, cycles: 60, shortCycles: 3 },
  pause: { scenario: pause, seconds: 0, cycles: 40, shortCycles: 3 },
  reachability: { scenario: reachability, seconds: 0, cycles: 10, shortCycles: 2 },
  disk: { scenario: disk, seconds: 0, cycles: 10 },
  identity: { scenario: identity, seconds: 0, cycles: 5 },
  members: { scenario: members, seconds: 0, cycles: 10, shortCycles: 1 },
  elastic: { scenario: elastic, seconds: 0, cycles: 0 },
  steps: { scenario: steps, seconds: 0, cycles: 1, shortCycles: 4 },
  checkpoints: { scenario: checkpoints, seconds: 0, cycles: 30, shortCycles: 4 },
  wipe: { scenario: wipe, seconds: 30, cycles: 0 },
  atomic: { scenario: atomic, seconds: 0, cycles: 30, shortCycles: 2 },
  transactions: { scenario: transactions, seconds: 0, cycles: 20 },
  snapshots: { scenario: snapshots, seconds: 0, cycles: 20 },
  listing: { scenario: listing, seconds: 0, cycles: 0 },
  hostile: { scenario: hostile, seconds: 0, cycles: 0 },
  overload: { scenario: overload, seconds: 60, cycles: 0 },
  upgrade: { scenario: upgrade, seconds: 60, cycles: 0 },
  'upgrade-no-secret': { scenario: upgradeNoSecret, seconds: 60, cycles: 0 },
  ageing: { scenario: ageing, seconds: 0, cycles: 20, shortCycles: 2 },
  power: { scenario: power, seconds: 0, cycles: 50 },
} satisfies Record<string, Entry>

export type ScenarioName = keyof typeof ENTRIES

export const SCENARIOS: ReadonlyMap<string, Entry> = new Map(Object.entries(ENTRIES))
