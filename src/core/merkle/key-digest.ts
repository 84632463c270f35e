// A key's contribution to the Merkle tree: a 64-bit hash of the dots of its versions and of its token tombstones.
// Values are not hashed, because equal dots imply equal versions.

import type { Hash64 } from '../hash64.ts'
import type { KeyHash } from '../ring/key-hash.ts'
import { WordHash } from '../word-hash.ts'

interface DigestedTombstone {
  readonly id: string
  readonly dot: { readonly actor: string; readonly counter: number }
  readonly supersedesDuplicates: boolean
}

/** `versions` must be in the same order on all nodes. Token ids and actors are 16 hex digits. */
export function keyDigest(
  hash: KeyHash,
  versions: readonly { readonly dot: DigestedTombstone['dot'] }[],
  tokenTombstones: readonly DigestedTombstone[],
): Hash64 {
  const digest = new WordHash()
  digest.add(hash.hi, hash.lo)
  digest.add(versions.length, tokenTombstones.length)
  for (const { dot } of versions) {
    digest.addActor(dot.actor)
    digest.addNumbers(dot.counter, 0)
  }
  for (const { id, dot, supersedesDuplicates } of tokenTombstones) {
    digest.addTokenId(id)
    digest.addActor(dot.actor)
    digest.addNumbers(dot.counter, supersedesDuplicates ? 1 : 0)
  }
  return digest.finish()
}
