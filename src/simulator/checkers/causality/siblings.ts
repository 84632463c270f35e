// Checks G6: siblings are concurrent, which means that none was written with a context that includes another. An `lww`
// bucket shows only one version. `context.ts` checks that a context names every version shown.

import { formatDot } from '../../../core/causality/dot.ts'
import type { ObservedRead } from '../../evidence/observed-operation.ts'
import type { World } from '../../world.ts'
import { describe } from '../inclusion.ts'
import { lossOf } from '../excuses.ts'

export function checkSiblings(world: World, read: ObservedRead): void {
  if (read.outcome.type !== 'found' || !world.violations.judges('G6 siblings', lossOf(world))) return
  const { key } = read
  const { versions } = read.outcome
  if (key.conflict === 'lww' && versions.length > 1) {
    world.violations.add('G6', `${key.name} shows ${versions.length} versions in a bucket where the last writer wins`)
  }
  for (const version of versions) {
    const write = key.writeOf(version)
    if (!write) continue
    for (const other of versions) {
      const attempt = key.writeOf(other)?.attempts.get(formatDot(other.dot))
      if (other !== version && attempt?.seen.has(version.dot)) {
        world.violations.add(
          'G6',
          `${key.name} shows ${describe(write)} beside ${formatDot(other.dot)}, which had seen it`,
        )
      }
      if (other !== version && key.writeOf(other) === write) {
        world.violations.add('G6', `${key.name} shows ${describe(write)} twice`)
      }
    }
  }
}
