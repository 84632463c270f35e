// A running checksum of what a simulated network or disk was asked to carry: when, where, and which bytes. It covers no
// trace text, log line or property name, so a refactoring that keeps the behaviour keeps the hash.

import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'

export class IoHash {
  value = 0

  /** `channel` is a connection label or a file name. Returns the checksum of `bytes` alone. */
  add(atMs: number, channel: string, bytes: Uint8Array): number {
    const checksum = crc32(bytes)
    this.#mix(atMs * 1e6)
    for (let at = 0; at < channel.length; at++) this.#mix(channel.charCodeAt(at))
    this.#mix(bytes.length)
    this.#mix(checksum)
    return checksum
  }

  /** One step of FNV-1a, on the low 32 bits of `word`. */
  #mix(word: number): void {
    this.value = Math.imul(this.value ^ word, 0x01000193)
  }
}

/** Combines hashes, in order, into 32 hex digits. */
export function combineHashes(hashes: readonly (number | string)[]): string {
  return createHash('sha256').update(hashes.join()).digest('hex').slice(0, 32)
}
