// Checks every value that is shown or stored. G13: it is exactly a value that a client wrote to this key. G10: its
// write was not reported as not applied.

import { formatDot } from '../../../core/causality/dot.ts'
import { isReferenced } from '../../../core/causality/value-ref.ts'
import type { Version } from '../../../core/causality/version.ts'
import type { KeyHistory } from '../../evidence/history.ts'
import { claimOf } from '../../clients/values.ts'
import type { World } from '../../world.ts'

export function checkIntact(world: World, key: KeyHistory, version: Version, where: string): void {
  if (version.content === null) return
  world.violations.judges('G10 and G13 intact values')
  const dot = formatDot(version.dot)
  if (isReferenced(version))
    return world.violations.add('G21', `${where} of ${key.name} gives ${dot} without its value`)
  const claim = claimOf(version.content.bytes)
  if (!claim) return world.violations.add('G13', `${where} of ${key.name} gives corrupt bytes as ${dot}`)
  if (claim.bucket !== key.bucket || claim.key !== key.key) {
    return world.violations.add(
      'G13',
      `${where} of ${key.name} gives a value of ${claim.bucket}/${claim.key} as ${dot}`,
    )
  }
  const write = key.find(claim.writeId)
  if (!write) return world.violations.add('G13', `${where} of ${key.name} gives ${dot}, which no client wrote`)
  if (write.fate === 'void') {
    world.violations.add('G10', `${where} of ${key.name} gives ${write.id} (${dot}), which was answered as not applied`)
  }
  const { contentType, meta } = version.content
  const isMetaIntact = write.hasMeta ? meta.length === 1 && meta[0]?.[1] === claim.writeId : meta.length === 0
  if (contentType !== 'text/plain' || !isMetaIntact) {
    world.violations.add('G13', `${where} of ${key.name} gives ${dot} with the wrong content type or metadata`)
  }
}
