// Lets root act as a directory's owner. A file that root created and then gave away would stay root's after a kill in
// between, and root would follow the owner's links anywhere. With the owner's effective ids, the system prevents both.
//
// Those ids belong to the whole process, so the work that depends on them takes turns. No such work may start another.

import { existsSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { open } from './open-file.ts'

let lastTurn: Promise<unknown> = Promise.resolve()

/** Runs `work` with the ids that the process was started with, as for a file that only root may read. */
export function asOwnUser<Result>(work: () => Result | Promise<Result>): Promise<Result> {
  const result = lastTurn.then(work)
  lastTurn = result.catch(() => {})
  return result
}

/**
 * Runs `work` as the owner of `directory` if this process is root's. `work` gets a path of the directory that the owner
 * can follow even if the folders above it are closed.
 */
export async function asOwnerOf<Result>(directory: string, work: (base: string) => Promise<Result>): Promise<Result> {
  if (process.getuid?.() !== 0 || (await stat(directory)).uid === 0) return await work(directory)
  return await asOwnUser(async () => {
    await using folder = await open(directory, 'r')
    const { uid, gid } = await folder.stat()
    const alias = `/proc/self/fd/${folder.fd}`
    const base = existsSync(alias) ? alias : directory
    using _ids = takeIds(uid, gid)
    return await work(base)
  })
}

function takeIds(uid: number, gid: number): Disposable {
  const posix = process as Required<NodeJS.Process>
  const [ownUid, ownGid, ownGroups] = [posix.geteuid(), posix.getegid(), posix.getgroups()]
  const changes = new DisposableStack()
  try {
    posix.setgroups([])
    changes.defer(() => posix.setgroups(ownGroups))
    posix.setegid(gid)
    changes.defer(() => posix.setegid(ownGid))
    posix.seteuid(uid)
    changes.defer(() => posix.seteuid(ownUid))
  } catch {
    // In a container, root may lack the right to change its ids. It then writes as any other user does.
    changes.dispose()
  }
  return changes
}
