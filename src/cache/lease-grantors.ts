// Sends a request about a lease to the key's grantor: its first primary replica that this node can reach. Nodes on different
// sides of a partition choose different grantors, so each side may have a holder.

import type { Plan } from '../coordinator/plan.ts'
import type { Peers } from '../link/peers.ts'
import type { Clock } from '../ports/clock.ts'
import type { LeaseRequest } from '../protocol/messages.ts'
import type { LeaseTable } from './lease-table.ts'

export type LeaseQuestion = Pick<LeaseRequest, 'action' | 'id' | 'leaseMs' | 'fillTimestamp'>

/** `taken`: another holder has the lease. `unknown`: no primary replica answered in time. */
export type GrantorAnswer = 'free' | 'taken' | 'unknown'

export interface GrantorDeps {
  readonly clock: Clock
  readonly peers: Pick<Peers, 'ask' | 'reachable'>
  readonly table: LeaseTable
}

/** A primary that is slow is not passed over, since the next one would grant a second lease. */
export async function askGrantor(
  { clock, peers, table }: GrantorDeps,
  { name, primaries, self, options }: Plan,
  question: LeaseQuestion,
  withinMs: number,
): Promise<GrantorAnswer> {
  const request = { type: 'lease', ...name, ...question } as const
  const deadlineAt = clock.monotonic() + withinMs
  for (const member of primaries) {
    const budgetMs = deadlineAt - clock.monotonic()
    if (budgetMs < 1) break
    if (member === self) return table.handle(request) ? 'taken' : 'free'
    if (!peers.reachable(member)) continue
    const answer = await new Promise<GrantorAnswer | 'gone'>((resolve) => {
      peers.ask(member, request, { budgetMs, trace: options.trace ?? null }, (answered) => {
        if (answered instanceof Error) resolve(answered.code === 'timeout' ? 'unknown' : 'gone')
        else if (answered.reply.type === 'refused') resolve('gone')
        else resolve(answered.reply.isTaken ? 'taken' : 'free')
      })
    })
    if (answer !== 'gone') return answer
  }
  return 'unknown'
}
