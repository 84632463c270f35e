// The identity under which peers know this node's storage. It is the one the storage was created with, unless the
// catalog overrides it.

import { uuidOf } from '../../../core/membership/identity.ts'
import type { Random } from '../../../support/ports/random.ts'
import type { Storage } from '../../storage/storage.ts'

const STORAGE_ID = 'storage-id'

/**
 * Returns the storage's identity. A corrupted storage gets a new identity, because it may have lost what it reported or
 * acknowledged under the old one.
 */
export function identityOf(storage: Storage, random: Random): string | Promise<string> {
  if (storage.recovery.corrupted.length > 0) return newIdentity(storage, random)
  const kept = storage.catalog(STORAGE_ID)
  return kept ? Buffer.from(kept).toString('latin1') : storage.identity
}

/** Resolves once the new identity is durable. */
export async function newIdentity(storage: Storage, random: Random): Promise<string> {
  const fresh = uuidOf(Buffer.from(random.bytes(16)).toString('hex'))
  await storage.synced(storage.setCatalog(STORAGE_ID, Buffer.from(fresh, 'latin1')))
  return fresh
}

export function rebuildIdOf(identity: string): string {
  return identity.slice(0, 8)
}
