// Decides what becomes of the file that a finished export or backup replaces.
//
// A scheduled job must go on working when keys are deleted on purpose, so the new file always gets the name. If it is
// worse than the earlier file, that one is kept for good under another name. But some causes come back every night,
// such as a queue whose keys are all new, and would fill the disk. Each of those has one name, which holds the latest
// file that was kept for it.
//
// A small bucket that shrinks may be such a queue, or may have lost its keys, and two files cannot tell which. So the
// first file for each order of magnitude of the loss stays for good, and later ones of that magnitude share a name.
// The names are those of one bucket, so that a queue never displaces the last copy of another bucket's keys. A file that
// is kept for several buckets has a hard link for each.

import { copyFile, link, lstat, rename, rm } from 'node:fs/promises'
import { crc32 } from 'node:zlib'
import { EXIT } from '../../command/exit-status.ts'
import { unwritableFile } from '../../command/file-errors.ts'
import { counted, quote } from '../../command/text.ts'
import { chooses } from '../bucket-patterns.ts'
import { isAtomicEntry, isCache, lookUpBucket } from '../buckets.ts'
import { mergedText } from '../differential/merge.ts'
import { contentsOf, type EarlierContents, earlierContents, textOf } from './earlier-contents.ts'
import type { Position } from './position.ts'
import { missesSnapshot, type DumpRun } from './run.ts'

interface Reason {
  readonly why: string
  /** If set, the file gets a name for each of these causes, instead of a new name. */
  readonly recurring?: readonly RecurringCause[]
}

/** The ends of the names for a cause that comes back. */
interface RecurringCause {
  /** It is used if it is free, and its file is never replaced. */
  readonly firstSuffix?: string | undefined
  readonly reusedSuffix: string
}

/** The most buckets or files that a message names; the rest are only counted. */
const NAMED_MAX = 5
/** Half of a bucket's keys are always many. A quarter is too, if that is more keys than this. */
const MANY_KEYS = 500
/** If a bucket shrinks by half and by this many keys, the earlier file is always kept for good. */
const LARGE_LOSS_KEYS = 1000

/** Call it when the new file is on disk, just before it is renamed to `path`. */
export async function protectEarlierFile(path: string, run: DumpRun, position: Position): Promise<void> {
  const earlier = await earlierContents(path)
  const reason = earlier && (await reasonToKeep(earlier, run, position))
  if (earlier === null || reason === null) return
  const clusterId = earlier.header?.clusterId ?? run.connection.clusterId
  const time = earlier.modifiedAt.toISOString().replaceAll(':', '')
  const suffix = clusterId === run.connection.clusterId ? time : encodeURIComponent(clusterId)
  const names = await Promise.all(
    reason.recurring?.map((cause) => nameFor(path, cause)) ?? [unusedName(`${path}.${suffix}`)],
  )
  for (const [at, name] of names.entries()) {
    const keeping = at === names.length - 1 ? rename(path, name) : addName(path, name)
    await keeping.catch((error: unknown) => Promise.reject(unwritableFile(name, error, EXIT.failed)))
  }
  run.env.warn(`${quote(run.file)} ${reason.why}, so it is kept as ${listOf(names, 'other name')}`)
}

async function nameFor(path: string, { firstSuffix, reusedSuffix }: RecurringCause): Promise<string> {
  const isFirst = firstSuffix !== undefined && !(await exists(`${path}.${firstSuffix}`))
  return `${path}.${isFirst ? firstSuffix : reusedSuffix}`
}

/** Gives the file another name, and replaces a file of that name in one step. */
async function addName(path: string, name: string): Promise<void> {
  const temporary = `${name}.partial`
  await rm(temporary, { force: true })
  // Some file systems have no hard links.
  await link(path, temporary).catch(() => copyFile(path, temporary))
  await rename(temporary, name)
}

async function reasonToKeep(earlier: EarlierContents, run: DumpRun, position: Position): Promise<Reason | null> {
  const { layout, connection } = run
  const { header } = earlier
  if (header && layout.command === 'export') return { why: 'held a backup, which an export cannot stand in for' }
  if (header && header.clusterId !== connection.clusterId) return { why: 'held a backup of a different cluster' }
  if (header && header.base === undefined && layout.base !== undefined)
    return { why: 'held a full backup, which a differential one cannot stand in for' }
  if (earlier.keys === 0 && !earlier.hasUnknownParts) return null
  if (position.isPartial === true || position.lost !== undefined) return { why: 'may hold the missing keys' }
  if (position.mayLackKeys === true) return { why: 'may hold keys that the cluster has lost' }
  if (header && !earlier.isSalvaged && position.isSalvaged) return { why: 'held a backup that was read with a quorum' }
  if (!missesSnapshot(run, position)) return lackedKeys(earlier, run, position)
  if (header?.snapshot !== false || !header.buckets.some(isAtomicEntry)) return { why: 'may hold whole transactions' }
  const noSnapshot = { why: 'has no snapshot either', recurring: [{ reusedSuffix: 'no-snapshot' }] }
  return (await lackedKeys(earlier, run, position)) ?? noSnapshot
}

/** Looks for buckets, other than caches, of whose stored keys the new file lacks many. */
async function lackedKeys(earlier: EarlierContents, run: DumpRun, position: Position): Promise<Reason | null> {
  const { command, names, base } = run.layout
  const caches = new Set(earlier.header?.buckets.filter(isCache).map(({ name }) => name))
  if (command === 'export' && isCache(await lookUpBucket(run.connection, names[0] ?? ''))) caches.add('')
  const held = [...earlier.buckets].filter(([name, keys]) => !caches.has(name) && keys.stored + keys.fromBase > 0)
  const allowsEmpty = run.options.allowEmpty === true
  if (!allowsEmpty && position.keys === 0 && (held.length > 0 || earlier.hasUnknownParts))
    return { why: `held ${held[0] ? counted(earlier.keys, 'key') : 'other data'}, and the new ${command} has no keys` }
  const leftOut = held.map(([name]) => name).filter((name) => earlier.header && names[0] && !chooses(names, name))
  if (!allowsEmpty && leftOut.length > 0) return { why: `held keys of ${listOf(leftOut)}, which --bucket leaves out` }

  const text = textOf(run.output.partialPath ?? '')
  const next = await contentsOf(base ? mergedText(text, base, () => {}) : text, earlier)
  const lacked: string[] = []
  const recurring: RecurringCause[] = []
  let isLasting = false
  for (const [name, { stored, fromBase, sample }] of held) {
    const { stored: left = 0, sample: shared = new Set() } = next.buckets.get(name) ?? {}
    const share = 1 - Math.min(sample.size > 0 ? shared.size / sample.size : 1, stored > 0 ? left / stored : 1)
    if (share <= (share * stored > MANY_KEYS ? 1 / 4 : 1 / 2) || (allowsEmpty && left === 0)) continue
    lacked.push(name)
    const lost = stored + fromBase - left
    const hasShrunk = lost > stored / 2
    isLasting ||= hasShrunk && lost >= LARGE_LOSS_KEYS
    const id = crc32(name).toString(16)
    const cause = hasShrunk ? `${10 ** Math.floor(Math.log10(lost))}-${id}` : id
    recurring.push({ firstSuffix: hasShrunk ? `first-${cause}` : undefined, reusedSuffix: `keys-${cause}` })
  }
  if (lacked.length === 0) return null
  const why = `held keys${earlier.header ? ` of ${listOf(lacked)}` : ''}, many of which the new ${command} lacks`
  return isLasting ? { why } : { why, recurring }
}

function listOf(names: readonly string[], other = 'other bucket'): string {
  const named = names.slice(0, NAMED_MAX).map(quote).join(', ')
  const others = names.length - NAMED_MAX
  return others > 0 ? `${named} and ${counted(others, other)}` : named
}

async function exists(path: string): Promise<boolean> {
  return (await lstat(path).catch(() => null)) !== null
}

/** Appends a number to `wanted` if that name is taken, so that a file that an earlier run has kept is not replaced. */
async function unusedName(wanted: string): Promise<string> {
  let name = wanted
  for (let number = 2; await exists(name); number++) name = `${wanted}.${number}`
  return name
}
