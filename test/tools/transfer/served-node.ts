// A cluster of one node in the test's own process, for commands that need an address and no faults.

import { onTestFinished } from 'vitest'
import { createHttpServer } from '../../../src/server/http/server.ts'
import { SystemClock } from '../../../src/server/io/system-clock.ts'
import { DEFAULT_LIMITS } from '../../../src/server/node/options.ts'
import { startNode, type TestNode } from '../../server/http/in-memory-node.ts'

export async function servedNode(
  cleanUp: (stop: () => Promise<void>) => void = onTestFinished,
  valueBytesMax = 8 << 20,
): Promise<{ readonly url: string; readonly node: TestNode }> {
  const limits = { ...DEFAULT_LIMITS, siblingBytesMax: 16 << 20 }
  const node = await startNode({ clock: new SystemClock(), partitions: 8, limits }, cleanUp)
  const server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null, limits: { valueBytesMax } })
  cleanUp(() => server.close(0))
  return { url: server.address, node }
}
