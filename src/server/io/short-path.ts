// A short alias for a directory, so that Unix sockets in it can be bound and reached however deep it lies. A socket
// address holds 104 bytes on macOS and 108 on Linux, and a longer path is rejected or silently cut off.

import { access, mkdtemp, rm, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { open } from './open-file.ts'

/** The smaller of the two limits, less the terminating zero. */
const SOCKET_PATH_BYTES_MAX = 103
const TEMPORARY_PREFIX = 'quorate-'

export interface ShortPath {
  /** Names the same directory until `dispose` is called. */
  readonly path: string
  dispose(): Promise<void>
}

/** `nameBytesMax` is the length of the longest socket name that will be appended to the result. */
export async function shortPath(directory: string, nameBytesMax: number): Promise<ShortPath> {
  const fits = (path: string): boolean => Buffer.byteLength(path) + 1 + nameBytesMax <= SOCKET_PATH_BYTES_MAX
  if (fits(directory)) return { path: directory, dispose: () => Promise.resolve() }
  const byDescriptor = process.platform === 'linux' ? await throughProc(directory) : null
  if (byDescriptor !== null) return byDescriptor
  const preferred = join(tmpdir(), TEMPORARY_PREFIX)
  const fallback = join('/tmp', TEMPORARY_PREFIX)
  return fits(`${preferred}XXXXXX/d`)
    ? throughSymlink(directory, preferred).catch(() => throughSymlink(directory, fallback))
    : throughSymlink(directory, fallback)
}

/**
 * Makes an alias in /proc/self/fd. It needs no writable temporary directory, which a container may lack. Returns null
 * if /proc is not mounted.
 */
async function throughProc(directory: string): Promise<ShortPath | null> {
  const handle = await open(directory, 'r')
  const path = `/proc/self/fd/${handle.fd}`
  try {
    await access(path)
    return { path, dispose: () => handle.close() }
  } catch {
    await handle.close()
    return null
  }
}

/**
 * Makes an alias with a symbolic link. The link lies in a new directory with mode 0700, so no other user can redirect
 * it.
 */
async function throughSymlink(directory: string, prefix: string): Promise<ShortPath> {
  const parent = await mkdtemp(prefix)
  const path = join(parent, 'd')
  // rm removes the link itself and does not follow it.
  const dispose = (): Promise<void> => rm(parent, { recursive: true, force: true })
  try {
    await symlink(resolve(directory), path)
  } catch (error) {
    await dispose()
    throw error
  }
  return { path, dispose }
}
