// The size of a file system, and its free space.

import type { Space } from '../../support/ports/disk.ts'

/**
 * Converts the result of statfs to bytes. Blocks are counted in fragments (`frsize`). `bsize` is only the preferred
 * size of a transfer, and on virtiofs, NFS or ZFS it can be hundreds of times larger. Early releases of Node 26 report
 * no `frsize`. A total of 0 blocks means that the file system reports no size, as on ramfs, an unlimited tmpfs and many
 * FUSE file systems.
 */
export function spaceOf(stats: { bsize: number; frsize?: number; bavail: number; blocks: number }): Space {
  if (stats.blocks === 0) return { free: Infinity, total: Infinity }
  const unit = stats.frsize || stats.bsize
  return { free: stats.bavail * unit, total: stats.blocks * unit }
}
