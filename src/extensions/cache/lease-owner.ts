// Sends a request about a lease to the key's lease owner: the first of its primary replicas that this node can reach,
// and that has not been silent for long. Nodes on different sides of a network partition choose different owners, so each
// side may have a holder.

import { Forwarder } from '../../dynamo/coordinator/replicas/forwarding.ts'
import type { KeyPlan } from '../../dynamo/coordinator/plan.ts'
import type { PeerLinks } from '../../dynamo/link/links.ts'
import type { Clock, Timer } from '../../support/ports/clock.ts'
import type { LeaseRequest } from './model/messages.ts'
import type { LeaseTable } from './lease-table.ts'

export type LeaseAction = Pick<LeaseRequest, 'action' | 'id' | 'leaseMs' | 'writeTimestamp'>

/** `taken`: another holder has the lease. `unknown`: no primary replica answered in time. */
export type LeaseOwnerAnswer = 'free' | 'taken' | 'unknown'

export interface LeaseOwnerDeps {
  readonly clock: Clock
  readonly peers: Pick<PeerLinks, 'ask' | 'reachable' | 'silentMs'>
  readonly table: LeaseTable
}

/** How long a member may be silent before leases do without it. A shorter silence may be that of a busy node. */
const SILENT_MS_MAX = 500

export function isAway(peers: LeaseOwnerDeps['peers'], member: string): boolean {
  return !peers.reachable(member) || peers.silentMs(member) >= SILENT_MS_MAX
}

/**
 * Asks the first reachable primary replica. A primary that is only slow is not skipped, because the next one would grant
 * a second lease. One that is skipped for its silence still gets the request, so that it is up to date when it wakes.
 */
export async function askLeaseOwner(
  { clock, peers, table }: LeaseOwnerDeps,
  { name, primaries, self, options }: KeyPlan,
  leaseAction: LeaseAction,
  withinMs: number,
): Promise<LeaseOwnerAnswer> {
  const request = { type: 'lease', ...name, ...leaseAction } as const
  const deadlineAt = clock.monotonic() + withinMs
  const replyOf = (isTaken: boolean): { type: LeaseOwnerAnswer } => ({ type: isTaken ? 'taken' : 'free' })
  // A lease owner answers at once, so these requests need no limit.
  const { reply } = await new Forwarder(clock, Infinity).run<{ type: LeaseOwnerAnswer }>({
    self,
    deadlineAt,
    effect: 'none',
    startPass: () => primaries,
    canAsk: (member) => deadlineAt - clock.monotonic() >= 1 && (member === self || peers.reachable(member)),
    ask: (member, budgetMs) => {
      if (member === self) return replyOf(table.handle(request))
      return new Promise((resolve) => {
        let timer: Timer | undefined
        const watch = (): void => {
          const leftMs = SILENT_MS_MAX - peers.silentMs(member)
          if (leftMs < 1) resolve({ type: 'failed' })
          else timer = clock.after(leftMs, watch)
        }
        watch()
        peers.ask(member, request, { budgetMs, trace: options.trace ?? null }, (answer) => {
          timer?.cancel()
          if (answer instanceof Error) resolve({ type: answer.code === 'timeout' ? 'unknown' : 'failed' })
          else resolve(answer.reply.type === 'refused' ? answer.reply : replyOf(answer.reply.isTaken))
        })
      })
    },
    verdictOf: () => 'final',
    retriesUntil: () => -Infinity,
  })
  return reply?.type ?? 'unknown'
}
