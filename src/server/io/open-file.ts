// Opens files. Yarn's Plug'n'Play replaces Node's `FileHandle` with a class that cannot sync, set a file's times or
// be disposed of, so its handles get those methods here.

import { fdatasync, fsync, futimes, type TimeLike } from 'node:fs'
// oxlint-disable-next-line no-restricted-imports -- This is the one caller.
import { type FileHandle, open as openHandle } from 'node:fs/promises'
import { promisify } from 'node:util'

export async function open(path: string, flags: string | number = 'r', mode?: number): Promise<FileHandle> {
  const handle = await openHandle(path, flags, mode)
  if (process.versions['pnp'] === undefined) return handle
  return Object.assign(handle, {
    sync: () => promisify(fsync)(handle.fd),
    datasync: () => promisify(fdatasync)(handle.fd),
    utimes: (atime: TimeLike, mtime: TimeLike) => promisify(futimes)(handle.fd, atime, mtime),
    [Symbol.asyncDispose]: () => handle.close(),
  })
}
