// The default data directory is named after the host, so after the host is renamed, the node would start with an empty
// directory next to its old one. It cannot just take the other directory, which may belong to another node.

import { existsSync, readdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { UsageError } from '../../command/exit-status.ts'
import { systemCode } from '../../../server/io/system-error.ts'
import type { Configuration } from '../../../support/config/resolve.ts'
import { hasData } from '../processes/plan.ts'

const NAMES_SHOWN_MAX = 5

/**
 * If the host may have been renamed, this throws unless the node is told to join or form a cluster, and then returns a
 * warning. Call it before the directory is created, so that the next start gets the same answer.
 */
export function checkForRenamedHost({ settings, provenance }: Configuration): string | null {
  const { data } = settings
  const isNamedAfterHost = provenance.data.source === 'default' && provenance.name.source === 'default'
  if (data === null || !isNamedAfterHost || hasData(data)) return null
  const parent = dirname(data)
  const names = namesIn(parent).filter((name) => hasData(join(parent, name)) && !isOfDev(parent, name))
  if (names.length === 0) return null
  const shown = names.slice(0, NAMES_SHOWN_MAX).map((name) => `${parent}/${name}`)
  if (names.length > NAMES_SHOWN_MAX) shown.push(`and ${names.length - NAMES_SHOWN_MAX} more`)
  const earlierName = names.length === 1 ? names[0] : 'and its earlier name'
  const where = `in ${data}, which is named after the host, but there is data in ${shown.join(', ')}`
  if (settings.expect !== null || settings.join.length > 0)
    return `this node starts empty ${where}. If the host was renamed, stop the node and start it with --name ${earlierName}`
  throw new UsageError(
    `this node has no data ${where}. If the host was renamed, start the node with --name ${earlierName}. ` +
      'To form a new, empty cluster, start once with --expect 1',
  )
}

/** `quorate dev` uses the same folder, and keeps a log beside the directory of each of its nodes. */
function isOfDev(folder: string, name: string): boolean {
  return /^node-\d+$/.test(name) && existsSync(join(folder, `${name}.log`))
}

function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder).sort()
  } catch (error) {
    if (systemCode(error) === null) throw error
    return []
  }
}
