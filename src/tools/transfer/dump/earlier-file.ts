// Renames the file that a finished export or backup would replace, if it may hold keys that the new one lacks.

import { realpath, rename, stat } from 'node:fs/promises'
import { EXIT } from '../../command/exit-status.ts'
import { unwritableFile } from '../../command/file-errors.ts'
import { quote } from '../../command/text.ts'
import { headerOfFile } from '../backup-format.ts'
import type { Connection } from '../connection.ts'
import type { Environment } from '../environment.ts'

/** A scheduled backup of a cluster that was created again must not replace the last backup of the old one. */
export async function keepForeignBackup(file: string, { clusterId }: Connection, env: Environment): Promise<void> {
  const header = await headerOfFile(file)
  if (header === null || header.clusterId === clusterId) return
  await setAside(file, encodeURIComponent(header.clusterId), 'held a backup of a different cluster, which', env)
}

/** A salvage that lacks partitions must not replace a file that may have them. */
export async function keepEarlierFile(file: string, env: Environment): Promise<void> {
  const found = await stat(file).catch(() => null)
  if (found) await setAside(file, found.mtime.toISOString().replaceAll(':', ''), 'may hold the missing keys, and', env)
}

async function setAside(file: string, suffix: string, why: string, env: Environment): Promise<void> {
  const path = await realpath(file)
  const kept = `${path}.${suffix}`
  await rename(path, kept).catch((error: unknown) => Promise.reject(unwritableFile(kept, error, EXIT.failed)))
  env.warn(`${quote(file)} ${why} is kept as ${quote(kept)}`)
}
