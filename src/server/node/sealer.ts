// Seals context tokens with a keyed hash over (cluster, bucket, key, payload), so that an altered token, or one for
// another key, is refused. With a secret the seal resists forgery; without one it only detects accidents.

import { createHmac, timingSafeEqual } from 'node:crypto'
import { SEAL_CHARS, type Sealer } from '../../core/causality/context-token.ts'
import { hash64, seedOf } from '../../core/hash64.ts'

/** The first secret seals tokens, and any of them verifies. An empty string selects the seal that needs no secret. */
export function createSealer(clusterId: () => string, secrets: readonly string[]): Sealer {
  const [first] = secrets
  const withoutSecret = new AccidentSealer(clusterId)
  if (first === undefined) return withoutSecret
  const seal = (secret: string, bucket: string, key: string, payload: string): string =>
    secret === ''
      ? withoutSecret.seal(bucket, key, payload)
      : createHmac('sha256', `quorate-context:${secret}`)
          // Length prefixes keep the field boundaries unambiguous.
          .update(`${clusterId()}\n${bucket.length}:${bucket}\n${key.length}:${key}\n${payload}`)
          .digest('base64url')
          .slice(0, SEAL_CHARS)
  return {
    seal: (bucket, key, payload) => seal(first, bucket, key, payload),
    verify: (bucket, key, payload, given) =>
      given.length === SEAL_CHARS &&
      secrets.some((secret) =>
        timingSafeEqual(Buffer.from(seal(secret, bucket, key, payload)), Buffer.from(given, 'latin1')),
      ),
  }
}

/** The sealer used without a secret: XXH64, seeded with the cluster id. */
class AccidentSealer implements Sealer {
  readonly #clusterId: () => string
  #cluster: string | null = null
  #seed = 0n

  constructor(clusterId: () => string) {
    this.#clusterId = clusterId
  }

  seal(bucket: string, key: string, payload: string): string {
    const cluster = this.#clusterId()
    if (this.#cluster !== cluster) {
      this.#cluster = cluster
      this.#seed = seedOf(cluster)
    }
    // Length prefixes keep the field boundaries unambiguous.
    const { hi, lo } = hash64(`${bucket.length}:${bucket}${key.length}:${key}${payload}`, this.#seed)
    return sealText(hi, lo)
  }

  verify(bucket: string, key: string, payload: string, given: string): boolean {
    return this.seal(bucket, key, payload) === given
  }
}

const ALPHABET = Buffer.from('ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_', 'latin1')

/** The base64url character code for the lowest six bits. */
function sextet(bits: number): number {
  return ALPHABET[bits & 0x3f] as number
}

/** Encodes each 32-bit half of the hash as six characters. */
function sealText(left: number, right: number): string {
  return String.fromCharCode(
    sextet(left >>> 30),
    sextet(left >>> 24),
    sextet(left >>> 18),
    sextet(left >>> 12),
    sextet(left >>> 6),
    sextet(left),
    sextet(right >>> 30),
    sextet(right >>> 24),
    sextet(right >>> 18),
    sextet(right >>> 12),
    sextet(right >>> 6),
    sextet(right),
  )
}
