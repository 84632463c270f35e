// Decides what becomes of the file that a finished export or backup replaces.
//
// A scheduled job must go on working when keys are deleted on purpose, so the new file always gets the name. If the new
// file is worse for an unusual reason, such as being incomplete or empty, the earlier file is kept under another name.
// If the new file only has fewer keys, the command just warns, because keeping a copy after each run could fill the
// disk.

import { lstat, rename } from 'node:fs/promises'
import { EXIT } from '../../command/exit-status.ts'
import { unwritableFile } from '../../command/file-errors.ts'
import { counted, quote } from '../../command/text.ts'
import { type EarlierContents, earlierContents } from './earlier-contents.ts'
import type { Position } from './position.ts'
import type { Run } from './run.ts'

/** The most buckets that a message names; the rest are only counted. */
const BUCKETS_NAMED_MAX = 5

/**
 * Keeps the file at `path` under another name, or warns, if the new file is worse. Call it when the new file is on
 * disk, just before it is renamed to `path`.
 */
export async function protectEarlierFile(path: string, run: Run, position: Position): Promise<void> {
  const earlier = await earlierContents(path)
  if (earlier === null) return
  const { file, layout, connection, env } = run
  const keep = async (suffix: string, why: string): Promise<void> => {
    const kept = await unusedName(`${path}.${suffix}`)
    await rename(path, kept).catch((error: unknown) => Promise.reject(unwritableFile(kept, error, EXIT.failed)))
    env.warn(`${quote(file)} ${why}, so it is kept as ${quote(kept)}`)
  }
  const clusterId = earlier.header?.clusterId ?? connection.clusterId
  if (layout.command === 'backup' && clusterId !== connection.clusterId)
    return keep(encodeURIComponent(clusterId), 'held a backup of a different cluster')
  const reason = reasonToKeep(earlier, run, position)
  if (reason !== null) return keep(earlier.modifiedAt.toISOString().replaceAll(':', ''), reason)
  const loss = lossOf(earlier, run, position)
  if (loss !== null) env.warn(`${quote(file)} ${loss}`)
}

function reasonToKeep(earlier: EarlierContents, { layout, options }: Run, position: Position): string | null {
  const { command } = layout
  if (layout.base !== undefined && earlier.header !== null && earlier.header.base === undefined)
    return 'held a full backup, which a differential one cannot stand in for'
  if (earlier.keys === 0 && !earlier.hasUnknownParts) return null
  if (position.isPartial === true || position.lost !== undefined) return 'may hold the missing keys'
  if (position.mayLackKeys === true) return 'may hold keys that the cluster has lost'
  if (earlier.header !== null && command === 'export') return 'held a backup, which an export cannot stand in for'
  if (earlier.header !== null && !earlier.isSalvaged && position.isSalvaged === true)
    return 'held a backup that was read with a quorum'
  if (options.allowEmpty === true) return null
  if (position.keys === 0)
    return `held ${earlier.keys > 0 ? counted(earlier.keys, 'key') : 'other data'}, and the new ${command} has no keys`
  const leftOut = layout.names.length === 0 ? [] : [...earlier.buckets.difference(new Set(layout.names))]
  return leftOut.length > 0 ? `held keys of ${listOf(leftOut)}, which --bucket leaves out` : null
}

function lossOf(earlier: EarlierContents, { layout: { command } }: Run, position: Position): string | null {
  const filled = new Set(position.buckets).difference(new Set(position.emptyBuckets))
  const gone = [...earlier.buckets.difference(filled)]
  if (gone.length > 0) return `held keys of ${listOf(gone)}, and the ${command} that replaces it has none of them`
  if (position.keys * 2 >= earlier.keys) return null
  return `held ${counted(earlier.keys, 'key')}, and the ${command} that replaces it has ${position.keys}`
}

function listOf(buckets: readonly string[]): string {
  const named = buckets.slice(0, BUCKETS_NAMED_MAX).map(quote).join(', ')
  const others = buckets.length - BUCKETS_NAMED_MAX
  return others > 0 ? `${named} and ${counted(others, 'other bucket')}` : named
}

/** Appends a number to `wanted` if that name is taken, so that a file that an earlier run has kept is not replaced. */
async function unusedName(wanted: string): Promise<string> {
  let name = wanted
  for (let number = 2; (await lstat(name).catch(() => null)) !== null; number++) name = `${wanted}.${number}`
  return name
}
