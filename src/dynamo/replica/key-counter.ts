// Counts the live keys among one partition's records of a bucket. Equal counts do not show that two replicas agree, as
// each may have missed another write. So the count comes with a digest of what a listing would compare key by key.
//
// Invariant: the digest depends on the keys' hashes, dots and liveness, and not on the form of their records.

import type { Dot } from '../../core/causality/dot.ts'
import type { KeyRecord } from '../../core/causality/record.ts'
import { peekDot, peekExpiry } from '../../core/causality/record-peeking.ts'
import type { Hash64 } from '../../core/hash64.ts'
import { wordsOfActor } from '../../core/hex.ts'
import { keyDigest } from '../../core/merkle/key-digest.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import { WordHash } from '../../core/word-hash.ts'
import type { ListedKey, PartitionCount } from '../../support/protocol/listing-messages.ts'

/** The most words to buffer. A longer buffer is replaced by its hash. */
const WORDS_MAX = 240

/** Takes records in scan order, each with the upper half of its key's hash. */
export class KeyCounter {
  #live = 0
  #hasLock = false
  /**
   * The digest's input, as pairs of 32-bit words. It is buffered because a `WordHash` cannot stay open while the scan
   * pauses.
   */
  #words: number[] = []

  get isEmpty(): boolean {
    return this.#words.length === 0
  }

  /**
   * Adds the record at `at` without decoding it. Returns false, and adds nothing, unless it is nothing but one
   * value. A locked key, whose expiry is 0, must be decoded too.
   */
  addIfOneValue(hash: number, buffer: Buffer, at: number, nowMs: number): boolean {
    const expiresAtMs = peekExpiry(buffer, at)
    const dot = peekDot(buffer, at)
    if (expiresAtMs <= 0 || dot === null) return false
    this.#addDot(dot)
    this.#addKey(hash, nowMs < expiresAtMs)
    return true
  }

  add(hash: number, { versions, tokenTombstones }: KeyRecord, live: ListedKey['live']): void {
    if (versions.length === 0 && tokenTombstones.length === 0) return
    for (const { dot } of versions) this.#addDot(dot)
    if (tokenTombstones.length > 0) {
      const { hi, lo } = keyDigest({ hi: hash, lo: 0 }, [], tokenTombstones)
      this.#addWords(hi, lo)
    }
    if (live === null) this.#hasLock = true
    this.#addKey(hash, live === true)
  }

  finish(partition: PartitionId): PartitionCount {
    const { hi, lo } = this.#hashOfWords()
    return { partition, live: this.#hasLock ? null : this.#live, digest: (hi >>> 11) * 2 ** 32 + lo }
  }

  #addDot({ actor, counter }: Dot): void {
    const { high, low } = wordsOfActor(actor)
    this.#addWords(high, low)
    this.#addWords(Math.floor(counter / 2 ** 32), counter)
  }

  #addKey(hash: number, isLive: boolean): void {
    if (isLive) this.#live++
    this.#addWords(hash, isLive ? 1 : 0)
    if (this.#words.length <= WORDS_MAX) return
    const { hi, lo } = this.#hashOfWords()
    this.#words = []
    this.#addWords(hi, lo)
  }

  #addWords(first: number, second: number): void {
    this.#words.push(first | 0, second | 0)
  }

  #hashOfWords(): Hash64 {
    const words = this.#words
    const hash = new WordHash()
    for (let at = 0; at < words.length; at += 2) hash.add(words[at] as number, words[at + 1] as number)
    return hash.finish()
  }
}
