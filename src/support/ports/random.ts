// The Random port: operating-system randomness in production, a seeded stream in the simulator.

export interface Random {
  /**
   * Returns `length` random bytes. Cryptographically strong in production, since actor ids, storage ids and nonces come
   * from here.
   */
  bytes(length: number): Uint8Array
  /** A uniform number in [0, 1), for jitter and sampling. */
  next(): number
}
