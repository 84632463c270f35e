// Decides, before anything is written, whether a file can be the base of a differential backup.

import { fstatSync } from 'node:fs'
import { type FileHandle, stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import { CommandError, UsageError } from '../../command/exit-status.ts'
import { escapeText, quote } from '../../command/text.ts'
import { BackupFile, type BaseReference, MAY_LACK_KEYS } from '../backup-format.ts'
import type { Destination } from '../destination.ts'
import { type Base, checkOrder } from '../differential/base.ts'
import type { Environment, Progress } from '../environment.ts'
import { BrokenInput } from '../input/item.ts'
import { filesWrittenFor } from '../output.ts'

export interface CheckedBase extends Base {
  readonly reference: BaseReference
}

function unfitBase(file: string, reason: string): CommandError {
  return new CommandError(
    `the base ${quote(file)} cannot be used: ${escapeText(reason)}; take a full backup, without --base`,
  )
}

/**
 * Throws if the output would overwrite the base. It compares inodes, because links and descriptors give a file many
 * names.
 */
export async function refuseOverwritingBase(
  base: FileHandle,
  file: string,
  destination: Destination,
  { output }: Environment,
): Promise<void> {
  const { dev, ino } = await base.stat({ bigint: true })
  for (const name of destination.type === 'file' ? filesWrittenFor(destination.path) : [file]) {
    const fd = name === '-' ? output.fd : undefined
    const found =
      fd === undefined ? await stat(name, { bigint: true }).catch(() => null) : fstatSync(fd, { bigint: true })
    if (found?.dev === dev && found.ino === ino)
      throw new UsageError(`writing to ${quote(file)} would overwrite the base; give the new backup another name`)
  }
}

export async function checkBase(handle: FileHandle, file: string, progress: Progress): Promise<CheckedBase> {
  try {
    const backup = new BackupFile(handle, (await handle.stat()).size)
    const base = { file, backup, header: await backup.header() }
    const flaw = await flawOf(base)
    if (flaw !== null) throw unfitBase(file, flaw)
    const sha256 = await backup.checkDigest((fraction) => progress.update(fraction, "checking the base's checksum"))
    await checkOrder(base, (fraction) => progress.update(fraction, "checking the base's keys"))
    const reference = { file: file === '-' ? file : resolve(file), startedAt: base.header.startedAt, sha256 }
    return { ...base, reference }
  } catch (error) {
    throw error instanceof BrokenInput ? unfitBase(file, error.message) : error
  } finally {
    progress.stop()
  }
}

/**
 * Throws if the base is from another cluster. An unreadable key keeps the base's value, which would then be foreign
 * data.
 */
export function refuseForeignBase({ file, header }: Base, clusterId: string): void {
  if (header.clusterId !== clusterId) throw unfitBase(file, 'it is a backup of a different cluster')
}

async function flawOf({ backup, header }: Base): Promise<string | null> {
  if (header.base !== undefined) return `it is itself a differential backup, of ${quote(header.base.file)}`
  if ((await backup.packing()) !== 'original') return 'it lacks its checksum, so it is truncated, or was unpacked'
  const caveats = await backup.caveats()
  if (caveats !== null && (caveats.partial || caveats.lost > 0)) return 'it is incomplete'
  if (header.salvaged === true || caveats?.salvaged === true) return 'it is salvaged, so it may be incomplete'
  return caveats?.mayLackKeys === true ? `it ${MAY_LACK_KEYS}` : null
}
