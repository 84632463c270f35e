// Checks that `--base` is the full backup which a differential one needs, and makes one backup of the two.

import type { FileHandle } from 'node:fs/promises'
import { asResult, CommandError, UsageError } from '../../command/exit-status.ts'
import { escapeText, quote } from '../../command/text.ts'
import { BackupFile, type BaseReference } from '../backup-format.ts'
import { type Base, checkOrder } from '../differential/base.ts'
import { mergedText } from '../differential/merge.ts'
import type { Environment } from '../environment.ts'
import { BrokenInput } from '../input/item.ts'
import { isStandardInput, openBackup } from '../source.ts'
import { checkPacking, effectOfRefusal, explainBroken } from './contents.ts'
import type { Request } from './options.ts'

export async function openBase({ file, options: { base }, env }: Request): Promise<FileHandle | null> {
  if (base === undefined) return null
  if ((await isStandardInput(file)) && (await isStandardInput(base)))
    throw new UsageError('the backup and its base cannot both come from standard input; name a file for one of them')
  return openBackup(base, env)
}

/** Returns a differential backup merged with its base, or a full backup as it is. `handle` is that of `--base`. */
export async function withBase(backup: BackupFile, handle: FileHandle | null, request: Request): Promise<BackupFile> {
  const { file, options, env } = request
  const effect = effectOfRefusal(options)
  const needed = await neededBase(backup).catch((error: unknown) => Promise.reject(explainBroken(error, request)))
  if (needed === null) {
    if (handle === null) return backup
    throw new UsageError(`${quote(file)} is a full backup; leave out --base, or name the differential backup first`)
  }
  if (needed.isPoint)
    throw new CommandError(
      `${quote(file)} is only a part of a point${effect}; restore the directory of its archive, and choose the point with --at`,
    )
  const advice = `${quote(file)} is a differential backup, and needs --base with the full backup of ${escapeText(needed.startedAt)}, which was named ${quote(needed.file)}${effect}`
  if (handle === null || options.base === undefined) throw new CommandError(advice)
  try {
    const full = new BackupFile(handle, (await handle.stat()).size)
    const base = { file: options.base, backup: full, header: await full.header() }
    if ((await checksumOf(base, env)) !== needed.sha256)
      throw new BrokenInput(`it is a different backup, of ${base.header.startedAt}`)
    const packing = await full.packing()
    if (packing !== 'original' && options.prune)
      throw new BrokenInput('it was unpacked or packed again, and --prune accepts no unverified file')
    checkPacking(packing, { ...request, file: base.file })
    return backup.mergedBy({
      isBaseVerified: packing === 'original',
      text: (difference, onProgress) => mergedText(difference, base, onProgress),
    })
  } catch (error) {
    if (!(error instanceof BrokenInput)) throw error
    throw new CommandError(`the base ${quote(options.base)} cannot be used: ${escapeText(error.message)}; ${advice}`)
  }
}

/**
 * Returns the base that a differential backup names, or null for a full backup. Unless the header is that of a full
 * backup, the checksum is checked first, so that damage to this file is reported as such and not blamed on the base.
 */
async function neededBase(backup: BackupFile): Promise<BaseReference | null> {
  const header = await backup.header().catch(asResult(BrokenInput))
  const isFull = !(header instanceof BrokenInput) && header.base === undefined
  if (!isFull && (await backup.packing()) === 'original') await backup.checkDigest(() => {})
  if (header instanceof BrokenInput) throw header
  return header.base ?? null
}

/**
 * Returns the base's checksum. An original file is verified against it; the order of its keys was checked when the
 * differential backup was taken. For any other file, the order is checked now, and its last line gives the checksum.
 */
async function checksumOf(base: Base, env: Environment): Promise<string> {
  using progress = await env.startProgress()
  const onProgress = (fraction: number): void => progress.update(fraction, 'checking the base')
  if ((await base.backup.packing()) === 'original') return await base.backup.checkDigest(onProgress)
  const recorded = await checkOrder(base, onProgress)
  if (recorded === null) throw new BrokenInput('it does not end with a checksum, so it is truncated or altered')
  return recorded
}
