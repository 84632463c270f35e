// What the token's scopes allow. This only decides which controls are shown; the node checks every request.

import type { Identity } from './types.ts'

export function isAdmin({ scopes }: Identity): boolean {
  return scopes.includes('admin')
}

export function mayMonitor(identity: Identity): boolean {
  return isAdmin(identity) || identity.scopes.includes('monitor')
}

export function mayWrite(identity: Identity, bucket: string): boolean {
  return isAdmin(identity) || globsOf(identity, /^write:/).some((glob) => matches(glob, bucket))
}

export function mayRead(identity: Identity, bucket: string): boolean {
  return isAdmin(identity) || readGlobs(identity).some((glob) => matches(glob, bucket))
}

export function mayReadAny(identity: Identity): boolean {
  return isAdmin(identity) || readGlobs(identity).length > 0
}

/** The buckets that a scope names exactly. They are offered even before they hold a key. */
export function namedBuckets(identity: Identity): string[] {
  return readGlobs(identity).filter((glob) => !glob.includes('*'))
}

function readGlobs(identity: Identity): string[] {
  return globsOf(identity, /^(?:read|write):/)
}

function globsOf({ scopes }: Identity, kind: RegExp): string[] {
  return scopes.filter((scope) => kind.test(scope)).map((scope) => scope.replace(kind, ''))
}

function matches(glob: string, name: string): boolean {
  const [first = '', ...inner] = glob.split('*')
  const last = inner.pop()
  if (last === undefined) return name === first
  if (!name.startsWith(first)) return false
  let at = first.length
  for (const part of inner) {
    const found = name.indexOf(part, at)
    if (found < 0) return false
    at = found + part.length
  }
  return name.length - last.length >= at && name.endsWith(last)
}
