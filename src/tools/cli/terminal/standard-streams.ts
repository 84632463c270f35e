// The process's stdout and stderr as streams that write everything or fail.
//
// Node's own streams do so for terminals, pipes and sockets. For a file or a device, they call write(2) once and ignore
// its result, so a disk that fills up cuts the output without an error. For a block device they discard everything.

import { writeFileSync } from 'node:fs'
import { Socket } from 'node:net'
import { Writable } from 'node:stream'

export function checkedStream(stream: Writable & { readonly fd?: number }): Writable {
  // A worker thread's stream has no descriptor.
  return stream instanceof Socket || stream.fd === undefined ? stream : new FileStream(stream.fd)
}

class FileStream extends Writable {
  readonly fd: number
  bytesWritten = 0

  constructor(fd: number) {
    super()
    this.fd = fd
  }

  override _write(chunk: Buffer, _encoding: string, done: (error?: Error) => void): void {
    try {
      // This repeats a short write. It is synchronous, so that stdout and stderr keep their order in one file.
      writeFileSync(this.fd, chunk)
    } catch (error) {
      return done(error as Error)
    }
    this.bytesWritten += chunk.length
    done()
  }
}
