// Answers the control-plane requests of peers. They are answered before the node serves, because cluster formation
// depends on them.

import type { PeerRequests } from '../protocol/peer-requests.ts'
import type { ClusterParts } from './parts.ts'
import { decodeTable } from './tables.ts'

/** `isRebuilding` says whether this storage still lacks data that its predecessor held. */
export function registerClusterHandlers(
  requests: PeerRequests,
  parts: ClusterParts,
  isRebuilding: () => boolean,
): void {
  const { membership, buckets, reachability } = parts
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
