// What sets a differential backup apart from a full one.

import { lookUpBucket } from '../buckets.ts'
import type { BaseReader } from '../differential/base.ts'
import type { CheckedBase } from './base-checks.ts'
import { DifferenceSink } from './difference-sink.ts'
import { backupLayout, type Layout } from './layout.ts'

export function differentialLayout(
  names: readonly string[],
  isSalvage: boolean,
  base: CheckedBase,
  reader: BaseReader,
): Layout {
  const full = backupLayout(names, isSalvage, base.reference)
  return {
    ...full,
    base,
    job: (clusterId) => JSON.stringify(['differential backup', clusterId, names, base.reference.sha256]),
    async list(connection) {
      const listing = await full.list(connection)
      if (names.length > 0 || !(listing.isPartial === true || connection.losses.hasDamage)) return listing
      // An unconfigured bucket is listed only if it has keys, and all its keys may be unreadable. So the base's
      // unconfigured buckets are added to the list.
      const buckets = [...listing.buckets]
      const listed = new Set(buckets.map(({ name }) => name))
      for (const { name, configured } of base.header.buckets)
        if (!configured && !listed.has(name))
          buckets.push({ name, configured, settings: (await lookUpBucket(connection, name)).settings })
      return { ...listing, buckets }
    },
    openSink: (write, position, connection) => new DifferenceSink(reader, write, position, connection).seek(),
  }
}
