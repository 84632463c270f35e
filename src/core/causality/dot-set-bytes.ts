// Standalone encoding of a dot set, as carried by peer requests and replies.

import { ByteReader, ByteWriter } from '../bytes.ts'
import { DotSet } from './dot-set.ts'

const scratch = new ByteWriter()

export function encodeDotSet(set: DotSet): Buffer {
  scratch.begin()
  set.encode(scratch)
  return scratch.take()
}

/** Throws `MalformedBytes`. */
export function decodeDotSet(bytes: Uint8Array): DotSet {
  const reader = new ByteReader(bytes)
  const set = DotSet.decode(reader)
  reader.end()
  return set
}
