// Builds a large simulated cluster whose nodes already have the member table on disk. This skips cluster formation,
// which would take most of the benchmark's time with a hundred nodes.

import { Membership } from '../../../src/cluster/membership.ts'
import { DEFAULT_BUCKET } from '../../../src/core/membership/bucket-settings.ts'
import type { Identity } from '../../../src/core/membership/identity.ts'
import { MemberTable } from '../../../src/core/membership/member-table.ts'
import { DEFAULT_TIMINGS, type NodeTimings } from '../../../src/node/options.ts'
import { type Host, SIMULATED_LIMITS, SimulatedCluster } from '../../../src/simulator/simulated-cluster.ts'
import { SimulatedProcess } from '../../../src/simulator/simulated-process.ts'
import { Storage } from '../../../src/storage/storage.ts'
import { SILENT_LOGGER } from '../../../src/telemetry/log.ts'

const PARTITIONS = 64
const CLUSTER_ID = '00000000-0000-4000-8000-000000000001'
const NEVER_MS = 1e9

/**
 * Production timings, but without anti-entropy, tombstone GC or hint delivery, so that only membership traffic remains.
 */
const TIMINGS: NodeTimings = {
  ...DEFAULT_TIMINGS,
  antiEntropyIntervalMs: NEVER_MS,
  purgeIntervalMs: NEVER_MS,
  hintIntervalMs: NEVER_MS,
}

/** Resolves when every node is serving and connected to all others. */
export async function formedCluster(nodes: number, seed: number): Promise<SimulatedCluster> {
  const cluster = new SimulatedCluster({ seed, nodes, partitions: PARTITIONS, timings: TIMINGS })
  const { time } = cluster
  const storages = await time.runToCompletion(Promise.all(cluster.hosts.map((host) => storageOf(cluster, host))))
  const initialMembers = cluster.hosts.map(({ name }, i): Identity => {
    const addresses = { peerAddress: `${name}:7481`, clientAddress: `${name}:7480` }
    return { name, storage: (storages[i] as Storage).identity, ...addresses, weight: 1, zone: '' }
  })
  const params = { clusterName: 'simulated', partitions: PARTITIONS, defaults: JSON.stringify(DEFAULT_BUCKET) }
  const table = MemberTable.formed(CLUSTER_ID, params, initialMembers)
  for (const [i, storage] of storages.entries()) keep(storage, initialMembers[i] as Identity, table)
  await time.runToCompletion(Promise.all(storages.map((storage) => storage.close())))
  cluster.startAll()
  const isWhole = ({ node }: Host): boolean => node?.components?.links.members.length === nodes - 1
  const isUp = await time.runUntilCondition(() => cluster.hosts.every((host) => host.serving && isWhole(host)))
  if (!isUp) throw new Error(`the cluster of ${nodes} nodes did not start`)
  return cluster
}

function storageOf({ time, random }: SimulatedCluster, { name, disk }: Host): Promise<Storage> {
  const process = new SimulatedProcess(time, `${name} before`)
  const world = { disk: disk.attach(process), clock: process.clock, random: random.fork(`${name} before`) }
  return Storage.open({ ...SIMULATED_LIMITS, ...world, logger: SILENT_LOGGER })
}

function keep(storage: Storage, self: Identity, table: MemberTable): void {
  const none = (): null => null
  const membership = new Membership({
    onFirstEntry: () => {},
    onForeignTable: () => {},
    ...{ storage, self, params: table.params, logger: SILENT_LOGGER, expect: null, silenceMs: 0, debounceMs: 0 },
    monotonic: () => 0,
    linkedStorageOf: none,
    indirectStorageOf: none,
    isOutdated: () => false,
    isFree: () => true,
    onFatal: (error) => {
      throw error
    },
    onNewStorage: () => Promise.resolve(),
    resetIdentity: () => Promise.resolve(),
  })
  membership.receive(self.name, { type: 'formed', table })
}
