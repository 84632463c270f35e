// The process's stdout and stderr as streams that write everything or fail.
//
// Node's own streams do so for terminals, pipes and sockets. For a file or a device, they call write(2) once and ignore
// its result, so a disk that fills up cuts the output without an error. For a block device they discard everything.

import { writeFileSync } from 'node:fs'
import { Socket } from 'node:net'
import { Writable } from 'node:stream'

export function checkedStream(stream: Writable & { readonly fd: number }): Writable & { readonly fd: number } {
  const { fd } = stream
  // A worker thread's stream has no descriptor.
  if (stream instanceof Socket || fd === undefined) return stream
  const file = new Writable({
    write(chunk: Buffer, _encoding, done) {
      try {
        // This repeats a short write. It is synchronous, so that stdout and stderr keep their order in one file.
        writeFileSync(fd, chunk)
      } catch (error) {
        return done(error as Error)
      }
      done()
    },
  })
  return Object.assign(file, { fd })
}
