// The default data directory is named after the host, so after the host is renamed, the node starts with an empty
// directory next to its old one. The node only warns of that, because the other directory may belong to another node.

import { readdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { systemCode } from '../../../server/io/system-error.ts'
import type { Configuration } from '../../../support/config/resolve.ts'
import { hasData } from '../processes/plan.ts'

const NAMES_SHOWN_MAX = 5

export function renamedHostWarning({ settings: { data }, provenance }: Configuration): string | null {
  const isNamedAfterHost = provenance.data.source === 'default' && provenance.name.source === 'default'
  if (data === null || !isNamedAfterHost || hasData(data)) return null
  const parent = dirname(data)
  const names = namesIn(parent).filter((name) => hasData(join(parent, name)))
  if (names.length === 0) return null
  const shown = names.slice(0, NAMES_SHOWN_MAX).map((name) => `${parent}/${name}`)
  if (names.length > NAMES_SHOWN_MAX) shown.push(`and ${names.length - NAMES_SHOWN_MAX} more`)
  const earlierName = names.length === 1 ? names[0] : 'and its earlier name'
  return (
    `this node starts empty in ${data}, which is named after the host, but there is data in ${shown.join(', ')}. ` +
    `If the host was renamed, stop the node and start it with --name ${earlierName}`
  )
}

function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder).sort()
  } catch (error) {
    if (systemCode(error) === null) throw error
    return []
  }
}
