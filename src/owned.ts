// Copies for bytes and text that outlive a request, as in a cache or the catalog.
//
// A small value is usually a view of something large. `Buffer.from` and `ByteWriter` cut their results from shared
// slabs, a decoded field points into its network frame, and V8 represents a substring as a pointer into the whole
// string. A retained view keeps all of that memory alive, and no budget counts it. These copies keep only themselves.

/** Takes several times as long as `Buffer.from`, which remains right for a copy that ends with its request. */
export function ownedBytes(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length)
  copy.set(bytes)
  return copy
}

/** V8 always copies a substring or a concatenation that is shorter than this. */
const SHARED_TEXT_MIN = 13

export function ownedText(text: string): string {
  // Unlike `+`, `join` writes its parts into a new string.
  return text.length < SHARED_TEXT_MIN ? text : [text[0], text.slice(1)].join('')
}
