// Finds other keys of the partition that the schedules use.

import { Ring } from '../../src/core/ring/ring.ts'
import { KEY } from './generator.ts'

export function* neighboursOf(bucket: string, partitions: number): Generator<string, never> {
  const ring = Ring.ofInitialLayout(['any'], partitions)
  const partition = ring.partitionIdOf(bucket, KEY, 1)
  for (let i = 0; ; i++) {
    const key = `neighbour-${i}`
    if (ring.partitionIdOf(bucket, key, 1) === partition) yield key
  }
}
