// A running checksum of what a simulated network or disk was asked to carry: when, where, and which bytes. It covers no
// trace text, log line or property name, so a refactoring that keeps the behaviour keeps the hash.

import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'

export class IoHash {
  readonly #header = new Float64Array(3)
  #value = 0

  /** `channel` is a connection label or a file name. */
  add(atMs: number, channel: string, bytes: Uint8Array): void {
    this.#header[0] = atMs
    this.#header[1] = crc32(channel)
    this.#header[2] = bytes.length
    this.#value = crc32(this.#header, this.#value)
    if (bytes.length > 0) this.#value = crc32(bytes, this.#value)
  }

  get value(): number {
    return this.#value
  }
}

/** Combines hashes, in order, into 32 hex digits. */
export function combineHashes(hashes: readonly (number | string)[]): string {
  return createHash('sha256').update(hashes.join()).digest('hex').slice(0, 32)
}
