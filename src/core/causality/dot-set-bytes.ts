// Standalone encoding of a dot set, as carried by peer requests and replies.

import { ByteReader, ByteWriter } from '../bytes.ts'
import { DotSet } from './dot-set.ts'

export function encodeDotSet(set: DotSet): Buffer {
  const writer = new ByteWriter(64)
  set.encode(writer)
  return writer.finish()
}

/** Throws `MalformedBytes`. */
export function decodeDotSet(bytes: Uint8Array): DotSet {
  const reader = new ByteReader(bytes)
  const set = DotSet.decode(reader)
  reader.end()
  return set
}
