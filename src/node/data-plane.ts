// Builds the third layer of a node: the replica service that answers coordinators, and the coordinator that answers clients.

import { DotMint } from '../coordinator/dot-mint.ts'
import { KeyCoordinator, type KeyCoordinatorParts } from '../coordinator/key-coordinator.ts'
import { list } from '../coordinator/listing.ts'
import { askHome, type ListingHomes } from '../coordinator/listing-homes.ts'
import type { Coordinator } from '../coordinator/operations.ts'
import { Replicas } from '../coordinator/replicas.ts'
import { onceSettled } from '../coordinator/settling.ts'
import { CoarseClock } from '../link/coarse-clock.ts'
import type { ListReply } from '../protocol/messages.ts'
import { listKeys, type ListQuestion } from '../replica/list.ts'
import { registerReplicaHandlers } from '../replica/peer-handlers.ts'
import { ReplicaService } from '../replica/replica-service.ts'
import type { ControlPlane } from './control-plane.ts'
import { type HintWriteParts, keepHint } from './hint-writes.ts'
import type { Lifecycle } from './lifecycle-hooks.ts'
import type { NodeOptions } from './options.ts'
import type { StorageLayer } from './storage-layer.ts'

export interface DataPlane {
  readonly replicas: Replicas
  readonly coordinator: Coordinator
  readonly hintWrites: HintWriteParts
  /** The number of read repairs since the start. */
  readonly readRepairs: () => number
}

export function buildDataPlane(
  options: NodeOptions,
  lifecycle: Lifecycle,
  below: StorageLayer & ControlPlane,
): DataPlane {
  const { clock, random, timings } = options
  const { storage, clusterView, filling, replica, writes, links, buckets, corrector } = below
  const { hybrid, counted } = lifecycle
  const directory = clusterView.required
  const monotonic = (): number => clock.monotonic()

  const service = new ReplicaService({ directory: clusterView.current, replica, storage, serving: lifecycle.serving })
  const listHere = (question: ListQuestion, budgetMs: number): Promise<ListReply> =>
    service.synced(listKeys({ storage, filling, hybrid, clock }, question), budgetMs)
  const settingsVersionOf = (bucket: string): number => buckets.settingsOf(bucket).version
  registerReplicaHandlers(below.requests, { service, listHere, settingsVersionOf })

  const { hybridNow } = below.peerClocks
  const replicas = new Replicas({ directory, peers: links, service, corrections: corrector, monotonic, hybridNow })
  const hintWrites = { directory, clock, storage, buckets, replica, replicas }
  let readRepairs = 0
  const parts: KeyCoordinatorParts = {
    directory: clusterView.current,
    notServing: lifecycle.notServing,
    replicas,
    clock: new CoarseClock(clock),
    hybrid,
    random,
    mint: new DotMint(random, () => directory().ages.era),
    clockBoundMs: timings.clockBoundMs,
    hedgeMs: timings.hedgeMs,
    reachGraceMs: timings.reachGraceMs,
    readAllRate: options.healing.readAllRate,
    readRepair: options.healing.readRepair,
    onReadRepair: () => void readRepairs++,
    keepHint: (write, target) => {
      if (options.healing.handoff) keepHint(hintWrites, write, target)
    },
    onEverywhere: (elapsedMs) => lifecycle.toLastHome.observe(elapsedMs / 1000),
    underWay: (dot) => {
      const end = lifecycle.background.begin()
      writes.begin(dot)
      return () => {
        writes.end(dot)
        end()
      }
    },
  }
  const keys = new KeyCoordinator(parts)
  const homes: ListingHomes = {
    directory,
    peers: links,
    monotonic,
    listHere,
    correctSettings: (member, correction) => corrector.exchange(member, 'settings', correction),
  }
  const settling = { clock, isSettled: (bucket: string) => buckets.isSettled(bucket) }
  const coordinator: Coordinator = {
    get: (given) => counted(onceSettled(settling, given, (options) => keys.get(options))),
    put: (given) => counted(onceSettled(settling, given, (options) => keys.put(options))),
    delete: (given) => counted(onceSettled(settling, given, (options) => keys.delete(options))),
    list: (given) => counted(list({ ...parts, askHome: (...asked) => askHome(homes, ...asked) }, given)),
  }
  return { replicas, coordinator, hintWrites, readRepairs: () => readRepairs }
}
