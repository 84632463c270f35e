// Checks that ports are free before nodes are started on them.

import { createServer } from 'node:net'

/** Returns the ports that cannot be bound. */
export async function portsInUse(host: string, ports: readonly number[]): Promise<number[]> {
  const taken: number[] = []
  for (const port of ports) if (!(await isFree(host, port))) taken.push(port)
  return taken
}

function isFree(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', () => resolve(false))
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(true)))
  })
}
