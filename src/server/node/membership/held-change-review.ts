// Passes the held joins and attribute changes (cluster/held-changes.ts) through the same guard as an operator's request.
// A change that is refused stays held, and is reviewed again after a pause, because each review polls all members.

import { guardedChange } from './change-guard.ts'
import type { Components } from '../components.ts'
import type { NodeOptions } from '../options.ts'

export async function reviewHeldChanges(components: Components, options: NodeOptions): Promise<void> {
  const { membership, links } = components
  const { held } = membership
  const { clock, timings } = options
  for (const { change } of held.all) {
    const { table } = membership
    if (!table) return
    // A node that still wants to join keeps asking.
    if (change.type === 'join' && (table.member(change.name) || !links.reachable(change.name))) {
      held.take(change.name)
      continue
    }
    const isPausing = clock.monotonic() - held.refusedAt(change.name) < timings.repairBudgetMs
    if (isPausing && table.transitions.hasWaitingRemoval) continue
    const propose = async (): Promise<void> => held.take(change.name)?.propose(table.digest)
    const outcome = await guardedChange(components, options, table, [change], true, { propose })
    if (outcome?.type === 'quorum-at-risk') held.noteRefusal(change.name, clock.monotonic())
  }
}
