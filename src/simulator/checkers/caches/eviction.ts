// Checks the end state of G18: once repair is complete, a replica of a bucket with eviction may lack any key, but holds no
// outdated version. During the run, `causality/freshness.ts` checks strict reads with misses allowed, and the checkers
// of G1 and G9 show that other buckets lose nothing.

import { formatDot } from '../../../core/causality/dot.ts'
import type { KeyHistory } from '../../evidence/history.ts'
import { primariesOf, recordAt, storageOf } from '../../evidence/holdings.ts'
import type { World } from '../../world.ts'
import { describe, judge } from '../inclusion.ts'
import { lossOf } from '../excuses.ts'

export function checkNoOutdatedCopy(world: World, key: KeyHistory): void {
  const { cluster, violations } = world
  if (!key.settings.eviction || !violations.judges('G18 evicted keys at rest', lossOf(world))) return
  const dots = new Set<string>()
  for (const primary of primariesOf(cluster, key)) {
    const storage = storageOf(cluster.host(primary))
    const versions = (storage && recordAt(storage, key)?.versions) ?? []
    for (const { dot } of versions) dots.add(formatDot(dot))
    const held = { versions, seen: null, startedAt: cluster.time.now, endedAt: cluster.time.now }
    for (const { write, by } of judge(key, key.acknowledged, held, 0).risen)
      violations.add('G18', `${primary} keeps ${describe(write)} of ${key.name}, which ${describe(by)} had superseded`)
  }
  if (dots.size > 1) violations.add('G18', `the primaries of ${key.name} keep different versions: ${[...dots].join()}`)
}
