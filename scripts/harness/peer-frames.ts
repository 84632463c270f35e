// Frames messages as a link does, for tests that play a peer.

import { crc32 } from 'node:zlib'
import { HEAD_BYTES, writeHead } from '../../src/dynamo/link/framing.ts'

export function joinFrames(bodies: readonly Uint8Array[]): Uint8Array {
  return Buffer.concat(bodies.flatMap((body) => [headOf(body), body]))
}

function headOf(body: Uint8Array): Buffer {
  const head = Buffer.alloc(HEAD_BYTES)
  writeHead(head, 0, body.length, crc32(body))
  return head
}
