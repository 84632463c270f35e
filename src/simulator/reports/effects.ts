// Counts the actual effects of faults on disks and the network, and the work on value files. A fault alone proves little: a full disk that no node
// wrote to tested nothing.

import type { ValueStats } from '../../dynamo/storage/values/value-store.ts'
import { storagesSince } from '../evidence/holdings.ts'
import type { SimulatedCluster } from '../simulated-cluster.ts'
import type { SimulatedDisk } from '../machines/simulated-disk.ts'

type DiskCounter = keyof SimulatedDisk['counters']

/** How often each effect has occurred, keyed by its label in the report. */
export function effectsIn({ everyHost, network }: SimulatedCluster): Record<string, number> {
  const hosts = [...everyHost]
  const disks = hosts.map(({ disk }) => disk.counters)
  const runs = hosts.flatMap((host) => storagesSince(host, 0)).map(({ status }) => status.valueStats)
  const ofValues = (what: keyof ValueStats): number => runs.reduce((sum, stats) => sum + stats[what], 0)
  const onDisks = (what: DiskCounter): number => disks.reduce((sum, counters) => sum + counters[what], 0)
  return {
    'bits flipped on disks': onDisks('bitRot'),
    'connections refused': network.counters.refused,
    'connections reset mid-write': network.counters.resets,
    'directory entries lost': onDisks('lostNames'),
    'files torn': onDisks('tornFiles'),
    'frames dropped': network.counters.framesDropped,
    'frames duplicated': network.counters.framesDuplicated,
    'frames reordered': network.counters.framesReordered,
    'requests that waited for admission': hosts.reduce((sum, { front }) => sum + (front?.waits ?? 0), 0),
    'reads failed': onDisks('readErrors'),
    'sectors misplaced': onDisks('misdirectedWrites'),
    'syncs failed': onDisks('syncErrors'),
    'value bytes compacted': ofValues('compactedBytes'),
    'value bytes spilled': ofValues('spilledBytes'),
    'value reads': ofValues('reads'),
    'value reads that were corrupt': ofValues('corrupt'),
    'values repaired from peers': ofValues('repaired'),
    'writes to a full disk': onDisks('full'),
  }
}
