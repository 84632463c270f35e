// The tie-break between two open links to the same member.
// Invariant: both ends choose the same link, using only the hellos that both have seen.

import { connectionNumberOf, incarnationOf } from './handshake.ts'
import type { PeerLink } from './peer-link.ts'

/** Whether the newly opened `link` replaces `duplicate`, the one in use. `here` is this node's name. */
export function isPreferred(link: PeerLink, duplicate: PeerLink, here: string): boolean {
  const { peer } = link
  const before = duplicate.peer
  if (peer === null || before === null || !duplicate.isResponsive) return true
  // The peer has restarted, so the old link is only a stale socket.
  if (incarnationOf(peer) !== incarnationOf(before)) return true
  // The same side dialed twice, because its first link broke or it tried two addresses: the later connection wins.
  const begun = link.initiatorHello
  const begunBefore = duplicate.initiatorHello
  if (link.role === duplicate.role && begun !== null && begunBefore !== null) {
    return connectionNumberOf(begun) > connectionNumberOf(begunBefore)
  }
  // Both sides dialed at once: the link initiated by the smaller name wins.
  const hasSmallerName = here < peer.name
  return link.role === (hasSmallerName ? 'initiator' : 'acceptor')
}
