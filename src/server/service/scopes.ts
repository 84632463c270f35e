// What a token may do, and what an operation requires. A scope is `admin`, `monitor`, `read:<glob>` or `write:<glob>`,
// where `*` in the glob stands for any run of characters in a bucket's name. `write` includes `read`, and `admin`
// includes everything.

import { BUCKET_BYTES_MAX } from './limits.ts'

/** Applies to one bucket: its keys and, for `read`, its settings. */
export type BucketPermission = 'read' | 'write'

/** What an operation requires. `open` needs no token, and `authenticated` takes any valid one. */
export type Permission = BucketPermission | 'open' | 'authenticated' | 'monitor' | 'admin'

export const SCOPE_RULE = 'admin, monitor, read:<bucket glob> or write:<bucket glob>'

const BUCKET_SCOPE = /^(read|write):([^\p{Cc}\p{Cs}]+)$/u

export function isScope(text: string): boolean {
  const glob = BUCKET_SCOPE.exec(text)?.[2]
  return text === 'admin' || text === 'monitor' || (glob !== undefined && glob.length <= BUCKET_BYTES_MAX)
}

/** A glob, split at its asterisks. */
type Glob = readonly string[]

export class Scopes {
  readonly names: readonly string[]
  readonly #isAdmin: boolean
  readonly #isMonitor: boolean
  readonly #globs: Record<BucketPermission, Glob[]> = { read: [], write: [] }

  /** A name that is not a scope grants nothing. */
  constructor(names: readonly string[]) {
    this.names = names
    this.#isAdmin = names.includes('admin')
    this.#isMonitor = names.includes('monitor')
    for (const name of names) {
      const [, permission, glob] = BUCKET_SCOPE.exec(name) ?? []
      if (glob === undefined) continue
      this.#globs.read.push(glob.split('*'))
      if (permission === 'write') this.#globs.write.push(glob.split('*'))
    }
  }

  /** Without a bucket, only `admin` grants a bucket permission. */
  grant(permission: Permission, bucket?: string): boolean {
    if (this.#isAdmin) return true
    switch (permission) {
      case 'open':
      case 'authenticated':
        return true
      case 'monitor':
        return this.#isMonitor
      case 'admin':
        return false
      case 'read':
      case 'write':
        return bucket !== undefined && this.#globs[permission].some((glob) => matches(glob, bucket))
    }
  }
}

export function matchesGlob(glob: string, name: string): boolean {
  return matches(glob.split('*'), name)
}

/** Takes the first occurrence of each inner part, which is always the best choice, so it never backtracks. */
function matches(glob: Glob, name: string): boolean {
  const first = glob[0] ?? ''
  if (glob.length === 1) return name === first
  if (!name.startsWith(first)) return false
  let at = first.length
  for (let index = 1; index < glob.length - 1; index++) {
    const part = glob[index] ?? ''
    const found = name.indexOf(part, at)
    if (found < 0) return false
    at = found + part.length
  }
  const last = glob.at(-1) ?? ''
  return name.length - last.length >= at && name.endsWith(last)
}
