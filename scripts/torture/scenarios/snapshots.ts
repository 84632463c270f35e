// Sixteen clients move money between 10,000 accounts while backups are taken, and each backup must restore to a state in
// which the accounts were. Then a snapshot outgrows its budget, and the processes that take one are interrupted at each
// step. The phases are in `../snapshots/`.

import { type ScenarioOptions, startNodes } from '../scenario.ts'
import { Accounts } from '../snapshots/accounts.ts'
import { checkBackups, takeBackups } from '../snapshots/backups.ts'
import { exceedBudget } from '../snapshots/budget.ts'
import { interruptSnapshots } from '../snapshots/interruptions.ts'
import { takingOrders } from '../snapshots/signal-orders.ts'
import type { Stage } from '../snapshots/stage.ts'

/** A budget has room for a node's share of all accounts, so that a backup never exceeds it. */
const SIZES = {
  short: { nodes: 3, accounts: 200, budget: '512KiB' },
  long: { nodes: 5, accounts: 10_000, budget: '6MiB' },
}

export async function snapshots(options: ScenarioOptions): Promise<void> {
  const { short, verdict, printStatus } = options
  const size = SIZES[short ? 'short' : 'long']
  const args = ['--snapshot-bytes-max', size.budget]
  await using cluster = await startNodes(options, { nodes: size.nodes, args, runtimeFlags: takingOrders })
  await using accounts = await Accounts.open(cluster, size.accounts, verdict)
  const stage: Stage = { ...options, cluster, accounts }

  const backups = await takeBackups(stage)
  printStatus('restoring the backups')
  await checkBackups(stage, backups)

  printStatus('exceeding the budget of a snapshot')
  await exceedBudget(stage)
  const resumed = await interruptSnapshots(stage)
  if (resumed.length > 0) await checkBackups(stage, resumed)

  const flaws = await accounts.flawsOfCopy(cluster.node(0).url, { from: Infinity, to: Infinity })
  verdict.hold(flaws.length === 0, `the bucket is wrong at the end: ${flaws.join('; ')}`)
}
