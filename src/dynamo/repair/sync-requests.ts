// Sends the requests of anti-entropy to a peer, at the pace that clients and the local disk allow.
//
// Invariant: a reply is used only if it comes from the storage that the member table lists for the peer.

import type { DotSet } from '../../core/causality/dot-set.ts'
import { encodeDotSet } from '../../core/causality/dot-set-bytes.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import { QuorateError } from '../../errors.ts'
import type { ReplyOf, Request } from '../../support/protocol/messages.ts'
import type { SyncReply } from '../../support/protocol/repair-messages.ts'
import type { Peers } from '../link/peers.ts'
import type { RebuildTracker } from './rebuild-tracker.ts'
import type { SyncServiceDeps } from './sync-service.ts'
import type { RepairThrottle } from './throttle.ts'

export interface SyncRequestsDeps extends SyncServiceDeps {
  readonly peers: Peers
  readonly rebuildTracker: RebuildTracker
  readonly budgetMs: number
  /** The size limit for the records in one page. It also bounds the peer's work per request. */
  readonly pageBytes: number
}

/** Says which of the peer's records a series of pages holds. */
export interface PageQuery {
  readonly partition: PartitionId
  /** A durable copy of the local partition clock. The peer sends the records that this clock does not cover. */
  readonly clock: DotSet
  /** If given, the peer sends all records in these Merkle leaves instead. */
  readonly leaves: readonly number[] | null
}

/** The estimated cost of one sync request to both nodes, not counting its records. */
export const REQUEST_MS = 0.5

/** The requests to one peer. Each rejects with a `QuorateError` if the peer refuses it or does not answer. */
export class SyncRequests {
  readonly peer: string
  readonly #deps: SyncRequestsDeps
  readonly #throttle: RepairThrottle

  constructor(deps: SyncRequestsDeps, throttle: RepairThrottle, peer: string) {
    this.peer = peer
    this.#deps = deps
    this.#throttle = throttle
  }

  async ask<R extends Extract<Request, { type: 'compare' | 'exchange' | 'tree' }>>(
    request: R,
  ): Promise<ReplyOf[R['type']]> {
    const { peer } = this
    const { peers, budgetMs } = this.#deps
    this.#throttle.charge(REQUEST_MS)
    const { reply, storage } = await peers.request(peer, request, { budgetMs })
    if (reply.type === 'refused') throw new QuorateError('refused', `${peer} refused: ${reply.reason}`)
    if (storage !== requireClusterView(this.#deps).storageOf(peer))
      throw new QuorateError('refused', `the storage of ${peer} was replaced during the sync`)
    return reply
  }

  /** Fetches the first page, or the one that the previous page's `next` names. */
  async page({ partition, clock, leaves }: PageQuery, cursor: Uint8Array | null = null): Promise<SyncReply> {
    const { rebuildTracker, pageBytes, replica, storage } = this.#deps
    rebuildTracker.progress.sample(this.#deps.clock.monotonic())
    await this.#throttle.next()
    // Wait for the disk to catch up. Otherwise the backlog would fill memory, and the sync would skip records that fit
    // on disk.
    if (storage.space.spillLag) await storage.space.spillLag
    if (storage.space.checkpointLag) await storage.space.checkpointLag
    if (storage.space.isBacklogged) await storage.synced(storage.lastLsn)

    const syncId = `${rebuildTracker.syncId}.${partition}`
    const bootstrapping = replica.isBootstrapping(partition)
    const reply = await this.ask({
      type: 'exchange',
      partition,
      clock: encodeDotSet(clock),
      bootstrapping,
      syncId,
      cursor,
      bytesMax: pageBytes,
      leaves,
      syncDigest: requireClusterView(this.#deps).syncDigest,
    })
    if (reply.syncId !== syncId)
      throw new QuorateError('protocol', 'the sync reply has a different sync id than the request')

    this.#throttle.notePeerLoad((reply.load?.percent ?? 0) / 100)
    // Adopt the peer's purge floors before its records, because the page omits what the peer has purged.
    if (reply.floors) this.#deps.purgeFloors?.merge(partition, reply.floors)
    return reply
  }

  /**
   * Fetches the next page from a peer that was complete on the first one. Fails if the peer has lost its data since,
   * because its empty page would look like the end of the sync, and its clock would be joined without the records.
   */
  async nextPageOfCompletePeer(query: PageQuery, cursor: Uint8Array): Promise<SyncReply> {
    const page = await this.page(query, cursor)
    if (page.bootstrapping) throw peerLostDataError(this.peer)
    return page
  }
}

export function requireClusterView(deps: Pick<SyncServiceDeps, 'clusterView'>): ClusterView {
  const clusterView = deps.clusterView()
  if (!clusterView) throw new QuorateError('cluster', 'not part of a cluster yet')
  return clusterView
}

export function peerLostDataError(peer: string): QuorateError {
  return new QuorateError('refused', `${peer} has lost its data during the sync and is bootstrapping`)
}
