// Serves the metrics of a command that keeps running.

import { once } from 'node:events'
import { createServer } from 'node:http'
import { explainingListen, joinAddress } from '../../../server/io/listen-address.ts'
import { UsageError } from '../../command/exit-status.ts'
import { type CommandIo, printStatus } from '../terminal/command-io.ts'
import type { MetricsFlags } from './metrics-flags.ts'

/** Returns a function that stops serving. */
export async function serveMetrics(
  flags: MetricsFlags,
  io: CommandIo,
  text: () => Promise<string>,
): Promise<() => void> {
  const { metricsHost: host, metricsPort: port = 0 } = flags
  const server = createServer((request, response) => {
    if (request.url?.split('?')[0] !== '/metrics') return void response.writeHead(404).end()
    void text().then((body) => response.writeHead(200, { 'content-type': 'text/plain; version=0.0.4' }).end(body))
  })
  const address = { host, port, hostFlag: '--metrics-host', portFlag: '--metrics-port' }
  await explainingListen(address, once(server.listen({ host, port }), 'listening')).catch((error: Error) => {
    throw new UsageError(error.message)
  })
  const bound = server.address()
  if (typeof bound === 'object' && bound) printStatus(io, `metrics at http://${joinAddress(host, bound.port)}/metrics`)
  return () => server.close().closeAllConnections()
}
