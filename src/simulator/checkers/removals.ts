// G1 whenever a file goes: the checkpoint that takes its place has a name that no power cut can take. Otherwise a file system may keep the
// removal and lose the rename (Pillai et al.: All File Systems Are Not Created Equal, OSDI 2014), and it takes a power cut within those
// milliseconds to show it. Reads only.

import { numberOf } from '../../storage/file-header.ts'
import type { Host } from '../simulated-cluster.ts'
import type { World } from '../world.ts'

/** Just before `removed` leaves this host's directory. */
export function checkRemoval({ violations }: World, { name: host, disk }: Host, removed: string): void {
  const names = disk.names()
  if (!holdsWrites(removed, names)) return
  const synced = disk.syncedNames()
  const unsure = names.find((name) => name !== removed && isCheckpoint(name) && !synced.includes(name))
  if (unsure !== undefined)
    violations.add('G1', `${host} removes ${removed} while a power cut can still take the name of ${unsure}`)
}

/** The last segment goes only where it could not be begun. */
function holdsWrites(name: string, names: readonly string[]): boolean {
  const segment = numberOf('segment', name)
  return segment === null ? isCheckpoint(name) : names.some((other) => (numberOf('segment', other) ?? 0) > segment)
}

function isCheckpoint(name: string): boolean {
  return numberOf('checkpoint', name) !== null
}
