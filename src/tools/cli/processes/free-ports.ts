// Checks that ports are free before nodes are started on them.

import { createServer, type Server } from 'node:net'

/** Returns the ports that cannot be bound. */
export async function portsInUse(host: string, ports: readonly number[]): Promise<number[]> {
  const taken: number[] = []
  for (const port of ports) {
    const server = await listenIfFree(host, port)
    if (server === null) taken.push(port)
    else await new Promise((resolve) => server.close(resolve))
  }
  return taken
}

/** Returns a server that listens on the port, or null if the port cannot be bound. */
export function listenIfFree(host: string, port: number): Promise<Server | null> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', () => resolve(null))
    server.listen({ host, port, exclusive: true }, () => resolve(server))
  })
}
