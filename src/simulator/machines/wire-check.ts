// Checks that a node sends only frames that a receiver accepts. A sender does not parse its own frames, and a receiver
// answers a malformed one by closing the link, which a run with network faults would not notice.

import { brokenInvariant, messageOf } from '../../errors.ts'
import { FrameReader } from '../../dynamo/link/framing.ts'
import type { Connection, Transport } from '../../support/ports/transport.ts'
import { decodeFrame } from '../../server/node/peer-protocol.ts'
import { FRAME_BYTES_MAX } from './wire.ts'

/** Decodes everything that is written to the transport's connections, before any fault can change it. */
export function withFrameCheck(transport: Transport): Transport {
  return {
    ...transport,
    listen: (address, accept) => transport.listen(address, (connection) => accept(checked(connection))),
    connect: (address, timeoutMs) => transport.connect(address, timeoutMs).then(checked),
  }
}

function checked(connection: Connection): Connection {
  const reader = new FrameReader(FRAME_BYTES_MAX)
  const write = connection.write.bind(connection)
  connection.write = (bytes) => {
    try {
      reader.push(bytes)
      while (reader.advance()) decodeFrame(reader.body)
    } catch (error) {
      brokenInvariant(`a node sent a frame that ${connection.remote} would reject: ${messageOf(error)}`)
    }
    return write(bytes)
  }
  return connection
}
