// Follows the symbolic links of an output path, to find the file or descriptor that will be written. `realpath` does
// not suffice: it fails on a link whose target does not exist yet, and it turns /dev/stdout into the file behind it,
// which must be written through its descriptor and never replaced.

import { readlink, realpath } from 'node:fs/promises'
import { basename, dirname, isAbsolute, sep } from 'node:path'

export type LinkTarget =
  /** The path is not a link, and need not exist. */
  | { readonly type: 'path'; readonly path: string }
  | { readonly type: 'own-descriptor'; readonly fd: number }
  /** A descriptor of another process, such as /proc/1/fd/1. */
  | { readonly type: 'foreign-descriptor' }

/** The most symbolic links that are followed, as in Linux. */
const LINKS_MAX = 40
const DESCRIPTOR = /^\/(?:dev|proc\/(\d+|self)(?:\/task\/\d+)?)\/fd\/(\d{1,9})$/

export async function followLinks(name: string): Promise<LinkTarget> {
  let path = name
  for (let links = 0; links <= LINKS_MAX; links++) {
    // The caller that opens the path reports why its folder cannot be reached.
    const folder = await realpath(dirname(path)).catch(() => dirname(path))
    const [, owner, fd] = DESCRIPTOR.exec(`${folder}/${basename(path)}`) ?? []
    if (fd !== undefined)
      return (await isThisProcess(owner)) ? { type: 'own-descriptor', fd: Number(fd) } : { type: 'foreign-descriptor' }
    const target = await readlink(path).catch(() => null)
    if (target === null) return { type: 'path', path }
    // `join` would cancel a ".." against a part that may be a link.
    path = isAbsolute(target) ? target : folder + sep + target
  }
  throw new Error('too many symbolic links encountered')
}

/** /proc may belong to another namespace, in which this process has another id than `process.pid`. */
async function isThisProcess(owner: string | undefined): Promise<boolean> {
  return owner === undefined || owner === 'self' || owner === (await readlink('/proc/self').catch(() => null))
}
