// A set of the changed keys of one stretch. It has one bit for each `Change.index`, so a million keys take 125 kB.

export class KeySet {
  #bytes: Uint8Array

  /** `base64` is from `toBase64`. */
  constructor(base64: string = '') {
    this.#bytes = Uint8Array.fromBase64(base64)
  }

  add(index: number): void {
    const at = Math.floor(index / 8)
    if (at >= this.#bytes.length) this.#bytes = new Uint8Array((this.#bytes.buffer as ArrayBuffer).transfer(2 * at + 1))
    this.#bytes[at] = this.#byteAt(at) | (1 << (index % 8))
  }

  has(index: number): boolean {
    return (this.#byteAt(Math.floor(index / 8)) & (1 << (index % 8))) !== 0
  }

  isDisjointFrom(other: KeySet): boolean {
    return this.#bytes.every((byte, at) => (byte & other.#byteAt(at)) === 0)
  }

  isSubsetOf(other: KeySet): boolean {
    return this.#bytes.every((byte, at) => (byte & ~other.#byteAt(at)) === 0)
  }

  toBase64(): string {
    return this.#bytes.toBase64()
  }

  #byteAt(at: number): number {
    return this.#bytes[at] ?? 0
  }
}
