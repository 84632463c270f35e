// Schedules requests at a constant rate regardless of responses, which avoids coordinated omission (Tene).

import type { HttpConnection } from './http-connection.ts'

export interface OpenLoopPlan {
  readonly connections: readonly HttpConnection[]
  readonly ratePerSecond: number
  readonly seconds: number
  /** Whether requests that still wait for an idle connection at the end are left out. Otherwise they are sent late. */
  readonly endsOnTime?: boolean
}

/** Resolves when every request has been answered, or every connection is broken. */
export function openLoop(
  { connections, ratePerSecond, seconds, endsOnTime = false }: OpenLoopPlan,
  send: (connection: HttpConnection, dueAtMs: number, done: () => void) => void,
): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  const fromMs = performance.now()
  let total = Math.floor(ratePerSecond * seconds)
  // Connections are reused in FIFO order, so that the load rotates over all nodes.
  const idle = [...connections]
  let sent = 0
  let inFlight = 0
  const dueAtMs = (): number => fromMs + (sent * 1000) / ratePerSecond
  const sendDue = (): void => {
    const nowMs = performance.now()
    while (sent < total && dueAtMs() <= nowMs) {
      const connection = idle.shift()
      if (connection === undefined) break
      if (connection.broken) continue
      const due = dueAtMs()
      sent++
      inFlight++
      send(connection, due, () => {
        inFlight--
        idle.push(connection)
        sendDue()
      })
    }
    if (endsOnTime && nowMs - fromMs >= seconds * 1000) total = sent
    if (inFlight > 0 || (sent < total && idle.length > 0)) return
    clearInterval(timer)
    resolve()
  }
  const timer = setInterval(sendDue, 1)
  return promise
}
