// The state that G21 and G14 expect of value files once all faults have ended:
// - A damaged copy has been repaired if any node has an intact one, or its expiry marker.
// - Each value is where its bucket's setting puts it, as far as memory allows.
// - Dead bytes are bounded by the live ones.

import { formatDot } from '../../../core/causality/dot.ts'
import { isExpiryMarker } from '../../../core/causality/expiry-marker.ts'
import { refOf, valueLengthOf } from '../../../core/causality/value-ref.ts'
import { placeOfValues } from '../../../core/membership/bucket-settings.ts'
import { numberOf } from '../../../dynamo/storage/format/file-header.ts'
import type { ValueLimits } from '../../../dynamo/storage/values/value-store.ts'
import type { Host } from '../../simulated-cluster.ts'
import { bytesAt, versionsIn } from '../../evidence/stored-values.ts'
import type { World } from '../../world.ts'

/** Compaction may leave dead bytes that are few compared with the live ones, or too few to be worth a scan of the keys. */
const DEAD_MAX = { shareOfLive: 0.5, perKey: 4, shareOfFile: 1 / 256 }

/** Describes the first piece of work that is left, or returns null. */
export function findValueWork({ cluster }: World, limits: ValueLimits): string | null {
  const intact = new Set<string>()
  const damaged = new Map<string, string>()
  for (const host of cluster.hosts) {
    const work = workOn(host, limits, (value, isIntact) =>
      isIntact ? intact.add(value) : damaged.set(value, host.name),
    )
    if (work !== null) return `${host.name} ${work}`
  }
  for (const [value, host] of damaged) if (intact.has(value)) return `${host} has not repaired its copy of ${value}`
  return null
}

function workOn(
  { node, disk }: Host,
  limits: ValueLimits,
  note: (value: string, isIntact: boolean) => void,
): string | null {
  if (!node?.components) return null
  const { storage, clusterViewCache } = node.components
  /** A lost value keeps its file. */
  const damagedFiles = new Set<number>()
  let liveBytes = 0
  let misplaced = null as string | null
  for (const { bucket, key, version } of versionsIn(storage)) {
    if (version.content === null) continue
    const ref = refOf(version)
    const value = `${bucket}/${key} ${formatDot(version.dot)}`
    const isIntact = ref === null || bytesAt(disk, ref) !== null
    note(value, isIntact)
    if (isExpiryMarker(version)) continue
    if (ref && !isIntact) damagedFiles.add(ref.file)
    liveBytes += ref?.length ?? 0
    const settings = clusterViewCache.current()?.settingsOf(bucket).settings
    const place = settings && placeOfValues(settings)
    if (place === 'disk' && ref === null && valueLengthOf(version.content) >= limits.diskValueBytesMin)
      misplaced = `keeps ${value} in memory`
    if (place === 'memory' && ref && isIntact && (storage.values?.spiller.roomBytes(2) ?? 0) > 0)
      misplaced = `keeps ${value} on disk`
  }
  const fileBytes = disk
    .names()
    .filter((name) => numberOf('values', name) !== null && !damagedFiles.has(numberOf('values', name) as number))
    .reduce((sum, name) => sum + (disk.syncedContent(name)?.length ?? 0), 0)
  const deadMax = Math.max(
    liveBytes * DEAD_MAX.shareOfLive,
    storage.memtable.totalKeys * DEAD_MAX.perKey,
    limits.valueFileBytesMin * DEAD_MAX.shareOfFile,
  )
  return fileBytes > liveBytes + deadMax ? `keeps ${liveBytes} live bytes in files of ${fileBytes}` : misplaced
}
