// The data and the writes that both stores get while they recover, through the Redis protocol.

import { RedisDialect, type Task } from '../../harness/load/dialects.ts'
import { checked, drive } from '../../harness/load/driver.ts'
import { socketCallers } from '../../harness/load/socket-caller.ts'
import { loading } from '../../harness/load/tasks.ts'
import { Versions } from '../../harness/load/versions.ts'

export interface Workload {
  readonly keys: number
  readonly writesPerSecond: number
}

export interface Timing {
  readonly seconds: number
  /** Only if clients wrote meanwhile. */
  readonly writesP99Ms?: number
}

export interface Recovery {
  readonly restart: Timing
  readonly rebuild: Timing
  readonly rebuildUnderWrites: Timing
  /** Only for a store whose members share the keys. */
  readonly joinUnderWrites?: Timing
}

/** Database 0 is not used, because nodes reserve a mode for it. */
export const DATABASE = 1
export const RECOVERED_WITHIN_MS = 600_000
/** Enough that no write waits for a connection, even during a stall of a second at the default rate. */
const WRITERS = 64

export async function loadKeys(port: number, { keys }: Workload): Promise<void> {
  const callers = socketCallers([port], new RedisDialect(DATABASE), { connections: 8, depth: 64 })
  checked('loading the keys', await drive(callers, loading(0, keys, null)))
}

export async function timed(work: () => Promise<unknown>): Promise<Timing> {
  const from = performance.now()
  await work()
  return { seconds: (performance.now() - from) / 1000 }
}

/** Overwrites random keys through `port` at a fixed rate for as long as `work` takes. */
export async function timedUnderWrites(
  port: number,
  { keys, writesPerSecond }: Workload,
  work: () => Promise<unknown>,
): Promise<Timing> {
  const callers = socketCallers([port], new RedisDialect(DATABASE), { connections: WRITERS, depth: 1 })
  const versions = new Versions(keys, null)
  let isOver = false
  const next = (): Task | null => (isOver ? null : versions.take('put'))
  const [writes, { seconds }] = await Promise.all([
    drive(callers, next, { ratePerSecond: writesPerSecond, onJudged: versions.done }),
    timed(work).finally(() => (isOver = true)),
  ])
  return { seconds, writesP99Ms: checked('the writes during the recovery', writes).p99Ms }
}
