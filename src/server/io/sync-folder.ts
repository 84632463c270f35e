// Makes the names in a folder durable. A new file or folder can vanish in a power cut until its parent is synced.

import { realpath, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { open } from './open-file.ts'
import { systemCode } from './system-error.ts'

const DISK_FAILURES: readonly unknown[] = ['EIO', 'ENOSPC', 'EDQUOT']

/**
 * Rethrows a sync's error if the disk has failed or is full. Other errors are ignored, because not every platform, file
 * system or user can sync everything.
 */
export function throwIfDiskFailed(error: unknown): void {
  if (DISK_FAILURES.includes(systemCode(error))) throw error
}

export async function syncFolder(path: string): Promise<void> {
  try {
    await using folder = await open(path, 'r')
    await folder.sync()
  } catch (error) {
    throwIfDiskFailed(error)
  }
}

/** Syncs the folders above `path` on its file system. Any of them may have just been created. */
export async function syncParents(path: string): Promise<void> {
  try {
    const { dev } = await stat(path)
    let child = await realpath(path)
    while (child !== dirname(child) && (await stat(dirname(child))).dev === dev) {
      child = dirname(child)
      await syncFolder(child)
    }
  } catch (error) {
    throwIfDiskFailed(error)
  }
}
