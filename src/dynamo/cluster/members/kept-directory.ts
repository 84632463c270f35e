// Lets an operator read the directory that a former member has kept, by starting a node on it under a new cluster name.
// The handshake keeps such a node away from the live cluster.
//
// If the stored table lists the node as an ordinary member, it starts as one whose peers are unreachable, because the
// operator may be renaming the whole cluster. If the table says that it has left or is about to go, it could never serve
// that way. It then becomes the only member of a cluster that exists only in its memory.
//
// Invariant: that cluster changes no file. The live cluster may still need this directory's handover, and must not get
// what the node has decided alone, such as a Paxos round.

import type { Identity } from '../../../core/membership/identity.ts'
import { type ClusterParams, MemberTable } from '../../../core/membership/member-table.ts'
import { type Storage, tryToStore } from '../../storage/storage.ts'

export const HOW_TO_READ =
  'To save the keys of a kept directory, start a node on it under another --cluster name, and run "quorate backup FILE --r 1" against that node'

export const READS_KEPT_DIRECTORY =
  'this node only reads the directory of a former member, whose keys may be stale and incomplete. Save them with "quorate backup FILE --r 1"'

/** Catalog entry: the cluster name under which this node last had a link, if the cluster has been renamed. */
const RENAMED_TO = 'renamed-to'

/** Whether `name` differs from the cluster name under which the node last had a link to a member. */
export function isNewClusterName(storage: Storage, name: string, formed: ClusterParams): boolean {
  return name !== (storage.catalogText(RENAMED_TO) ?? formed.clusterName)
}

/** Call when a member has admitted this node under this cluster name. */
export function confirmClusterName(storage: Storage, name: string, formed: ClusterParams): void {
  if (isNewClusterName(storage, name, formed)) tryToStore(() => storage.setCatalog(RENAMED_TO, Buffer.from(name)))
}

/** The table of the node's own cluster. The partitions, bucket defaults and epoch stay, because the records depend on them. */
export function soleMemberTable(kept: MemberTable, self: Identity, clusterName: string): MemberTable {
  const { clusterId, params, members, transitions } = MemberTable.formed(
    self.storage,
    { ...kept.params, clusterName },
    [self],
  )
  return new MemberTable(clusterId, params, members, transitions, kept.epochs)
}
