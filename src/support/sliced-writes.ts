// Keeps an idle TLS connection small. Node encrypts each write as a whole, into a buffer that the connection keeps until
// it closes, so a pooled connection would hold a copy of its largest response that no budget counts. Here a large write
// is passed on in slices, each after the one before has left that buffer.

import { Writable } from 'node:stream'

/** With the headers of a response, a slice fits in four TLS records of 16 KiB. */
export const TLS_SLICE_BYTES: number = 60 * 1024

/**
 * Returns a stream that writes to `target` one slice at a time, and ends it. A write counts towards `writableLength`
 * until its last slice is written. Small writes that have queued up, such as pipelined replies, share slices.
 */
export function slicedWriter(target: Writable): Writable {
  const writeInSlices = (chunks: readonly Buffer[], done: (error?: Error | null) => void): void => {
    const slices = slicesOf(chunks)
    const writeNext = (error?: Error | null): void => {
      const slice = error ? undefined : slices.next().value
      if (slice === undefined) return done(error)
      target.cork()
      for (const [at, part] of slice.entries()) target.write(part, at === slice.length - 1 ? writeNext : undefined)
      target.uncork()
    }
    writeNext()
  }
  const writer = new Writable({
    write: (chunk: Buffer, _encoding, done) => {
      if (chunk.length <= TLS_SLICE_BYTES) target.write(chunk, done)
      else writeInSlices([chunk], done)
    },
    writev: (writes, done) =>
      writeInSlices(
        writes.map(({ chunk }) => chunk as Buffer),
        done,
      ),
    final: (done) => void target.end(done),
  })
  // Every error comes from the target, whose owner handles it there.
  return writer.on('error', () => {})
}

/** Every slice but the last is full. */
function* slicesOf(chunks: readonly Buffer[]): Generator<Buffer[], undefined> {
  let slice: Buffer[] = []
  let room = TLS_SLICE_BYTES
  for (let rest of chunks) {
    while (rest.length > 0) {
      const part = rest.subarray(0, room)
      rest = rest.subarray(part.length)
      slice.push(part)
      room -= part.length
      if (room > 0) continue
      yield slice
      slice = []
      room = TLS_SLICE_BYTES
    }
  }
  if (slice.length > 0) yield slice
}
