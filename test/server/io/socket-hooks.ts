// Link hooks for tests over real sockets: they admit every peer and answer a write with the size of its key state.

import { FEATURE_LEVEL } from '../../../src/core/feature-levels.ts'
import type { PeerLinks } from '../../../src/dynamo/link/links.ts'
import type { LinkHooks } from '../../../src/dynamo/link/settings.ts'
import { PROTOCOL_VERSION } from '../../../src/support/protocol/messages.ts'
import { stored } from '../../dynamo/link/two-nodes.ts'

/** `table` has the peer address of each member to dial. */
export function socketHooks(name: string, links: PeerLinks, table: ReadonlyMap<string, string>): LinkHooks {
  return {
    localHello: () => ({
      version: PROTOCOL_VERSION,
      name,
      storage: `storage-of-${name}`,
      peerAddress: links.address,
      clientAddress: '',
      clusterId: null,
      clusterName: 'test',
      table: new Uint8Array(0),
      featureLevel: FEATURE_LEVEL,
    }),
    admit: () => ({ accept: true }),
    onHello: () => {},
    onGoodbye: () => {},
    handler: (_, request) => stored(request.type === 'write' ? request.keyState.length : 0),
    onClockSample: () => {},
    hybridTime: () => Date.now(),
    observeTime: () => {},
    synced: () => 0,
    isUnwritable: () => false,
    isCatchingUp: () => false,
    hasCallers: () => false,
    onSynced: () => {},
    digests: () => ({ members: '', settings: '' }),
    onHeartbeatDigests: () => {},
    gossipFor: () => null,
    onGossip: () => {},
    onSuspect: () => {},
    members: () => [...table].map(([member, peerAddress]) => ({ name: member, peerAddress })),
  }
}
