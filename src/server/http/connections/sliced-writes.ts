// Keeps an idle TLS connection small. Node encrypts each write as a whole, into a buffer that the connection keeps until
// it closes, so a pooled connection would hold a copy of its largest response that no budget counts. Here a large write
// is passed on in slices, each after the one before has left that buffer.
//
// The slices are cut below the stream's queue, in the two methods that implement a `Writable`. So `writableLength`,
// callbacks, `drain` and `end` keep their meaning, and no sender needs to know. Small writes that the queue has
// joined, such as pipelined replies, count as one.

import type { Socket } from 'node:net'
import { invariant } from '../../../errors.ts'

/** Node sizes its buffer in records of 16 KiB, and adds one to a write that fills its last record. */
export const TLS_SLICE_BYTES: number = 64 * 1024 - 1

interface Write {
  readonly chunk: Buffer | string
  readonly encoding: BufferEncoding
}

type Done = (error?: Error | null) => void

export function sliceWrites(socket: Socket): void {
  const write = socket._write.bind(socket)
  const writev = socket._writev?.bind(socket)
  invariant(writev !== undefined, 'a socket has vectored writes')
  const writeInSlices = (writes: readonly Write[], done: Done): void => {
    const slices = slicesOf(writes)
    const writeNext: Done = (error) => {
      const slice = error || socket.destroyed ? undefined : slices.next().value
      if (slice === undefined) done(error)
      else writev(slice, writeNext)
    }
    writeNext()
  }
  socket._write = (chunk: Write['chunk'], encoding, done) => {
    if (sizeOf(chunk, encoding) <= TLS_SLICE_BYTES) write(chunk, encoding, done)
    else writeInSlices([{ chunk, encoding }], done)
  }
  socket._writev = (writes: Write[], done) => {
    let bytes = 0
    for (const { chunk, encoding } of writes) bytes += sizeOf(chunk, encoding)
    if (bytes <= TLS_SLICE_BYTES) writev(writes, done)
    else writeInSlices(writes, done)
  }
}

function sizeOf(chunk: Write['chunk'], encoding: BufferEncoding): number {
  return typeof chunk === 'string' ? Buffer.byteLength(chunk, encoding) : chunk.length
}

/** Every slice but the last is full. */
function* slicesOf(writes: readonly Write[]): Generator<Write[], undefined> {
  let slice: Write[] = []
  let room = TLS_SLICE_BYTES
  for (const { chunk, encoding } of writes) {
    let rest = typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk
    while (rest.length > 0) {
      const part = rest.subarray(0, room)
      rest = rest.subarray(part.length)
      slice.push({ chunk: part, encoding })
      room -= part.length
      if (room > 0) continue
      yield slice
      slice = []
      room = TLS_SLICE_BYTES
    }
  }
  if (slice.length > 0) yield slice
}
