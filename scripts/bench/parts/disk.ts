// Measures the disk usage of a directory.

import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'

const BLOCK_BYTES = 512

/**
 * The allocated bytes of all files in the directory, as `du` counts them. Files deleted during the scan are skipped.
 */
export function diskUsage(directory: string): number {
  let bytes = 0
  for (const entry of readdirSync(directory, { withFileTypes: true, recursive: true })) {
    if (!entry.isFile()) continue
    const stat = statSync(join(entry.parentPath, entry.name), { throwIfNoEntry: false })
    bytes += (stat?.blocks ?? 0) * BLOCK_BYTES
  }
  return bytes
}
