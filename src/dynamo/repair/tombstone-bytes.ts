// Estimates how much memory a node's tombstones and expiry markers take. Records are ordered by the hashes of their keys,
// so the first few of a partition are a fair sample of it.

import { decodeRecord } from '../../core/causality/record-encoding.ts'
import { bringsValue } from '../replica/write-limits.ts'
import { INDEX_BYTES_PER_KEY } from '../storage/memtable/index-page.ts'
import type { Memtable } from '../storage/memtable/memtable.ts'

const SAMPLE = { partitions: 16, recordsEach: 16 }

export function tombstoneBytesOf(memtable: Memtable): number {
  const partitions = memtable.partitions()
  const step = Math.ceil(partitions.length / SAMPLE.partitions)
  let keys = 0
  let bytes = 0
  for (const partition of partitions.filter((_, at) => at % step === 0)) {
    const count = memtable.count(partition)
    const keysPerRecord = Math.max(1, count / SAMPLE.recordsEach)
    keys += count
    for (const entry of Iterator.from(memtable.scan(partition, null)).take(SAMPLE.recordsEach)) {
      if (bringsValue(decodeRecord(entry.bytes))) continue
      bytes += keysPerRecord * (INDEX_BYTES_PER_KEY + entry.key.length + entry.bytes.length)
    }
  }
  return keys === 0 ? 0 : (bytes * memtable.totalKeys) / keys
}
