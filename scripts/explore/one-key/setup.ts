// What stays the same throughout a history: the bucket, the ring, and what the clients know of the nodes.

import { type BucketSettings, DEFAULT_BUCKET } from '../../../src/core/membership/bucket-settings.ts'
import type { KeyName } from '../../../src/core/ring/partition.ts'
import { Ring } from '../../../src/core/ring/ring.ts'

export interface Setup {
  readonly mode: 'siblings' | 'lww'
  readonly n: 2 | 3
  /** Whether the key begins with the value `v0` on all replicas. */
  readonly start: 'absent' | 'present'
  /** One address is that of a load balancer, which may send each attempt to any node. */
  readonly addresses: 'one' | 'several'
}

/** In the order of the key's preference list. With an `n` of 2, `c` is the fallback. */
export const NODES = ['a', 'b', 'c'] as const
export type NodeName = (typeof NODES)[number]

export const PARTITIONS = 32
export const RING: Ring = Ring.ofInitialLayout(NODES, PARTITIONS)
export const BUCKET = 'explored'
export const KEY: string = keyInOrder()
export const CLOCK_BOUND_MS = 500

export function titleOf({ mode, n, start, addresses }: Setup): string {
  return `--mode ${mode} --n ${n} --start ${start} --addresses ${addresses}`
}

export function settingsOf({ mode, n }: Setup): BucketSettings {
  return { ...DEFAULT_BUCKET, conflict: mode, n }
}

export function keyNameOf(n: number, key: string = KEY): KeyName {
  return { partition: RING.partitionIdOf(BUCKET, key, n), bucket: BUCKET, key }
}

/** Finds a key whose replicas are in the order of `NODES`. */
function keyInOrder(): string {
  const isInOrder = (key: string, n: number): boolean =>
    RING.primaries(keyNameOf(n, key).partition).every((member, i) => member === NODES[i])
  for (let number = 0; number < 1000; number++)
    if (isInOrder(`k${number}`, 2) && isInOrder(`k${number}`, 3)) return `k${number}`
  throw new Error('no key has its replicas in the order of their names')
}
