// Answers the control-plane requests of peers. They are answered before the node serves, because cluster formation
// depends on them.

import type { PeerRequests } from '../protocol/peer-requests.ts'
import type { BucketRegistry } from './bucket-registry.ts'
import type { Membership } from './membership.ts'
import type { Reachability } from './reachability.ts'
import { decodeTable } from './tables.ts'

export interface ClusterHandlerDeps {
  readonly membership: Membership
  readonly buckets: BucketRegistry
  readonly reachability: Reachability
  /** Whether this storage still lacks data that its predecessor held. */
  readonly isRebuilding: () => boolean
}

export function registerClusterHandlers(requests: PeerRequests, deps: ClusterHandlerDeps): void {
  const { membership, buckets, reachability, isRebuilding } = deps
  requests.register('members', (from, { table }) => {
    membership.receive(from.name, decodeTable(table))
    return { type: 'members', table: membership.encoded }
  })
  requests.register('settings', async (from, { settings }) => ({
    type: 'settings',
    settings: await buckets.answer(from, settings),
  }))
  requests.register('placements', () => ({
    type: 'placements',
    placements: buckets.replicationFactors.flatMap((n) => membership.ring?.placement(n) ?? []),
  }))
  requests.register('probe', async (_from, { member }, budgetMs) => ({
    type: 'probe',
    storage: await reachability.answer(member, budgetMs),
    bootstrapping: isRebuilding(),
  }))
}
