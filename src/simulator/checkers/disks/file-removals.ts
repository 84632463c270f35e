// Checks G1 whenever a file is removed: the directory entry of the checkpoint that replaces it must already be durable.
// Otherwise a file system may persist the removal and lose the rename (Pillai et al.: All File Systems Are Not Created
// Equal, OSDI 2014). Random power cuts would rarely hit that window of a few milliseconds.

import { numberOf } from '../../../dynamo/storage/format/file-header.ts'
import type { Host } from '../../simulated-cluster.ts'
import type { World } from '../../world.ts'

/** Called just before the file `removed` is unlinked. */
export function checkRemoval({ violations }: World, { name: host, disk }: Host, removed: string): void {
  const names = disk.names()
  if (!holdsWrites(removed, names)) return
  violations.judges('G1 removed files')
  const synced = disk.syncedNames()
  const unsure = names.find((name) => name !== removed && isCheckpoint(name) && !synced.includes(name))
  if (unsure !== undefined)
    violations.add('G1', `${host} removes ${removed} while a power cut can still lose the directory entry of ${unsure}`)
}

/** The newest WAL segment is removed only if its creation failed, so it holds no writes. */
function holdsWrites(name: string, names: readonly string[]): boolean {
  const segment = numberOf('segment', name)
  return segment === null ? isCheckpoint(name) : names.some((other) => (numberOf('segment', other) ?? 0) > segment)
}

function isCheckpoint(name: string): boolean {
  return numberOf('checkpoint', name) !== null
}
