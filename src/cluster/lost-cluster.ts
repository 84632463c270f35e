// Detects that this node serves a new cluster in place of one that it lost with its disk. A node that is started on an
// empty directory cannot tell a first start from a lost disk; only its former peers can, when they call and list it in
// their member table.
//
// Such a call looks the same as that of a stray node from an unrelated cluster with the same cluster name, secret and
// node names. So a node gives way only where its own cluster can be a fragment of the caller's:
//
// - the caller is not a member here, and the caller's table lists every member here (so two clusters never stop each
//   other); and
// - this cluster is not established: this node has always been its only member, or became a member less than an hour
//   ago.
//
// The node does not rejoin by itself, because that would discard the writes that it has acknowledged in the meantime.
// Invariant: from the first such call the node serves nothing, also after a restart on the same directory under the
// same cluster name.

import { MalformedBytes } from '../core/bytes.ts'
import type { MemberTable } from '../core/membership/member-table.ts'
import { QuorateError } from '../errors.ts'
import type { ForeignPeers } from '../link/settings.ts'
import type { HelloFrame } from '../protocol/messages.ts'
import type { Storage } from '../storage/storage.ts'
import type { Logger } from '../telemetry/log.ts'
import { decodeTable } from './tables.ts'

export interface LostClusterDeps {
  readonly storage: Storage
  readonly logger: Logger
  readonly self: string
  /** As configured for this run. */
  readonly clusterName: string
  readonly table: () => MemberTable | null
  readonly nowMs: () => number
  readonly closeLinks: () => void
  readonly onFatal: (error: QuorateError) => void
}

/** A cluster of several members is established once this node has been a member for this long. */
export const ESTABLISHED_AFTER_MS = 3_600_000

/** Catalog entry: the wall-clock time at which this storage formed or joined its cluster under a new member name. */
const ENTERED_AT = 'entered-at'
/** Catalog entry, followed by the cluster name: `<peer> <peer address> <cluster id>` of the call. */
const LOST_PREFIX = 'lost-cluster/'

export class LostCluster implements ForeignPeers {
  readonly #deps: LostClusterDeps
  #reason: string | null = null

  constructor(deps: LostClusterDeps) {
    this.#deps = deps
  }

  /** Why this node must not serve, and what to do; null unless a lost cluster has been detected. */
  get reason(): string | null {
    return this.#reason
  }

  /** Throws `cluster` if an earlier run on this directory was called by the lost cluster. */
  load(): void {
    const call = this.#deps.storage.catalog(LOST_PREFIX + this.#deps.clusterName)
    if (call) throw new QuorateError('cluster', this.#explain(Buffer.from(call).toString()))
  }

  /** This node has formed a cluster, or joined one under a new name. */
  noteEntry(): void {
    try {
      this.#deps.storage.setCatalog(ENTERED_AT, Buffer.from(String(Math.floor(this.#deps.nowMs()))))
    } catch (error) {
      // A failed storage stops the node through its own listener, and link hooks must not throw.
      if (!(error instanceof QuorateError)) throw error
    }
  }

  get mustAuthenticate(): boolean {
    const { storage, nowMs, self } = this.#deps
    const table = this.#deps.table()
    if (table === null) return false
    const everyMember = [...table.members, ...table.transitions.layouts.flatMap(({ ringMembers }) => ringMembers)]
    if (everyMember.every(({ name }) => name === self)) return true
    const enteredAt = storage.catalog(ENTERED_AT)
    if (!enteredAt) return false
    return Math.abs(nowMs() - Number(Buffer.from(enteredAt).toString())) < ESTABLISHED_AFTER_MS
  }

  onAuthenticated(hello: HelloFrame): void {
    try {
      const theirs = decodeTable(hello.table)
      if (theirs.type === 'formed') this.consider(hello.name, theirs.table)
    } catch (error) {
      if (!(error instanceof MalformedBytes)) throw error
    }
  }

  /** An authenticated peer has shown a member table that does not merge with this node's. */
  consider(peer: string, theirs: MemberTable): void {
    const mine = this.#deps.table()
    const caller = theirs.member(peer)
    if (this.#reason !== null || !mine || !caller || mine.clusterId === theirs.clusterId) return
    const isFragment = !mine.member(peer) && mine.names.every((name) => theirs.member(name))
    if (isFragment && this.mustAuthenticate) this.#stop(`${peer} ${caller.peerAddress} ${theirs.clusterId}`)
  }

  #stop(call: string): void {
    const { storage, logger, clusterName, closeLinks, onFatal } = this.#deps
    const reason = this.#explain(call)
    this.#reason = reason
    logger.error({ error: reason }, 'this node has lost its cluster and stops serving')
    closeLinks()
    // A node without a disk stays up. If it exited, a supervisor would restart it, and it would form another cluster
    // and serve until a former peer called again.
    if (!storage.durable) return
    const remember = async (): Promise<void> =>
      storage.synced(storage.setCatalog(LOST_PREFIX + clusterName, Buffer.from(call)))
    const end = (): void => onFatal(new QuorateError('cluster', reason))
    remember().then(end, end)
  }

  #explain(call: string): string {
    const { storage, self } = this.#deps
    const [peer, address, clusterId] = call.split(' ')
    const keys = storage.memtable.totalKeys
    const written = `${keys} ${keys === 1 ? 'key' : 'keys'} written to the new cluster`
    const cause = `${self} started without data and is in a new cluster, but ${peer} lists it as a member of cluster ${clusterId}, so it has stopped serving.`
    if (!storage.durable)
      return `${cause} To rejoin and rebuild, restart it with --join ${address}. It has no disk, so that discards ${written}.`
    return (
      `${cause} Its data directory is kept, with ${written}. ` +
      `To rejoin and rebuild, move the directory aside and start ${self} with --join ${address}. ` +
      'To read those keys, or to keep the new cluster, start it on this directory with a different --cluster name.'
    )
  }
}
