// Keeps a connection from being read. `pause` does not: Node reads on at the end of each request, when an answer has drained, and when
// somebody wants a body. Knows nothing of why. Invariant: while anybody holds a connection that is open, no read of it begins.

import type { Socket } from 'node:net'

/** Until the result is called, and then `resume`. Several may hold one connection. */
export function holdBack(socket: Socket): () => void {
  const stop = (): void => {
    // What comes on one that has ended is read to be dropped.
    if (!socket.writable) return
    // Node's server starts and stops reading by these events. "resume" comes a tick late, even where the stream is paused again by then.
    socket.pause().emit('pause')
  }
  socket.on('resume', stop)
  stop()
  return () => void socket.off('resume', stop)
}
