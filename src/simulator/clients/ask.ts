// How every simulated client and operator waits for a node. The promises of a process that has ended stay pending, so
// the caller needs what a real one gets from its connection: a reset, or a timeout of its own.

import { QuorateError } from '../../errors.ts'
import type { QuorateNode } from '../../server/node/node.ts'
import type { FrontEnd } from './front-end.ts'
import type { Host } from '../simulated-cluster.ts'
import type { World } from '../world.ts'

export type Request<T> = (front: FrontEnd, node: QuorateNode) => Promise<T>

/**
 * Resolves with null if the host does not serve, its process ends, its storage fails, or it does not answer within
 * `limitMs`, which may be `Infinity`.
 */
export function ask<T>(
  { cluster }: Pick<World, 'cluster'>,
  host: Host | undefined,
  limitMs: number,
  request: Request<T>,
): Promise<T | null> {
  if (!host?.serving || !host.front || !host.node || !host.process) return Promise.resolve(null)
  const { onKill } = host.process
  const { promise, resolve, reject } = Promise.withResolvers<T | null>()
  const giveUp = (): void => resolve(null)
  const timer = limitMs === Infinity ? null : cluster.time.after(limitMs, giveUp)
  onKill.add(giveUp)
  request(host.front, host.node).then(resolve, (error: unknown) =>
    error instanceof QuorateError ? giveUp() : reject(error),
  )
  return promise.finally(() => {
    timer?.cancel()
    onKill.delete(giveUp)
  })
}
