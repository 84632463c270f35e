// Measures one server's resident memory when empty, when loaded and after churn. The steps are the same for Quorate and
// Redis. The measurement fails if the server gives wrong responses or does not purge deleted and expired keys.

import { setTimeout as delay } from 'node:timers/promises'
import { ABSENT, type Task } from '../parts/dialects.ts'
import { checked, drive } from '../parts/driver.ts'
import { atRest, type Rest } from '../parts/proc.ts'
import type { Server } from '../parts/servers.ts'
import { each, fateOf, loading, reading, spotChecks, versionAfterChurn } from '../parts/tasks.ts'

/**
 * Keys written, read and deleted before the empty process is measured, so that it includes the request path's memory.
 */
export const WARM_UP_KEYS = 32
const SPOT_CHECKS = 1000
/** The TTL of the keys that expire during churn. It is short, but meant to outlast the churn's writes. */
const EXPIRY_SECONDS = 5
const REST_SECONDS_MAX = 180
const GONE_SECONDS_MAX = 600

export interface Growth extends Rest {
  readonly live: number
  readonly bytesPerKey: number
  readonly anonymousPerKey: number
}

export interface Measured {
  readonly empty: Rest
  readonly loaded: Growth
  readonly churned: Growth
  readonly loadedPerSecond: number
  readonly churnedPerSecond: number
  /** The time from the end of the churn until all deleted and expired keys were purged. */
  readonly goneSeconds: number
}

export interface Params {
  readonly keys: number
  readonly ttlSeconds: number
  readonly printStatus: (line: string) => void
}

export async function measureGrowth(server: Server, params: Params): Promise<Measured> {
  const { keys, ttlSeconds } = params
  const printStatus = (line: string): void => params.printStatus(`${server.name}: ${line}`)
  const callers = server.callers()
  const run = async (what: string, next: () => Task | null): Promise<number> => {
    const { operations, seconds } = checked(`${server.name}, ${what}`, await drive(callers, next))
    return operations / seconds
  }
  const growth = async (live: number, empty: Rest): Promise<Growth> => {
    const rest = await atRest(server.pid, REST_SECONDS_MAX)
    const bytesPerKey = (rest.rss - empty.rss) / live
    printStatus(`${bytesPerKey.toFixed(1)} bytes per key for ${live} keys${rest.isQuiet ? '' : ' (not idle)'}`)
    return { ...rest, live, bytesPerKey, anonymousPerKey: (rest.anonymous - empty.anonymous) / live }
  }
  await warmUp(run, keys)
  await untilKeys(server, 0)
  const empty = await atRest(server.pid, REST_SECONDS_MAX)
  printStatus(`empty, ${(empty.rss / 1e6).toFixed(1)} MB after ${empty.waitedSeconds.toFixed(0)} s`)

  const loadedPerSecond = await run('load', loading(0, keys, ttlSeconds))
  printStatus(`loaded, ${loadedPerSecond.toFixed(0)}/s`)
  await mustHold(server, keys)
  const loaded = await growth(keys, empty)
  await run(
    'reads after the load',
    spotChecks(SPOT_CHECKS, keys, () => 1),
  )

  const churnedPerSecond = await run(
    'churn',
    each(keys, (index) => churn(index, ttlSeconds)),
  )
  printStatus(`churned, ${churnedPerSecond.toFixed(0)}/s`)
  const from = performance.now()
  // Wait for the last TTL, plus a second for clock differences.
  await delay((EXPIRY_SECONDS + 1) * 1000)
  // Redis removes most expired keys only when they are read, so read all of them, on both servers.
  await run(
    'reads of expired keys',
    each(keys, (index) => (fateOf(index) === 'expired' ? reading(index, ABSENT) : null)),
  )
  const live = liveAfterChurn(keys)
  await untilKeys(server, live)
  const goneSeconds = (performance.now() - from) / 1000
  const churned = await growth(live, empty)
  await run('reads after the churn', spotChecks(SPOT_CHECKS, keys, versionAfterChurn))
  return { empty, loaded, churned, loadedPerSecond, churnedPerSecond, goneSeconds }
}

/** Uses keys numbered after the measured ones. */
async function warmUp(run: (what: string, next: () => Task | null) => Promise<number>, keys: number): Promise<void> {
  const to = keys + WARM_UP_KEYS
  const one = (kind: 'get' | 'delete'): (() => Task | null) => {
    let index = keys
    return () => (index < to ? { kind, index: index++, version: 1, ttlSeconds: null, creates: false } : null)
  }
  await run('warm-up', loading(keys, to, null))
  await run('warm-up', one('get'))
  await run('warm-up', one('delete'))
}

function churn(index: number, ttlSeconds: number): Task | null {
  const fate = fateOf(index)
  if (fate === 'kept') return null
  if (fate === 'deleted') return { kind: 'delete', index, version: 1, ttlSeconds: null, creates: false }
  return {
    kind: 'put',
    index,
    version: 2,
    ttlSeconds: fate === 'expired' ? EXPIRY_SECONDS : ttlSeconds,
    creates: false,
  }
}

function liveAfterChurn(keys: number): number {
  let live = 0
  for (let index = 0; index < keys; index++) if (versionAfterChurn(index) !== ABSENT) live++
  return live
}

async function mustHold(server: Server, keys: number): Promise<void> {
  const held = await server.keys()
  if (held !== keys) throw new Error(`${server.name} holds ${held} keys, not ${keys}`)
}

/** Waits until the server holds exactly `keys` keys, which means that deleted and expired keys have been purged. */
async function untilKeys(server: Server, keys: number): Promise<void> {
  const giveUpAt = performance.now() + GONE_SECONDS_MAX * 1000
  for (;;) {
    const held = await server.keys()
    if (held === keys) return
    if (held < keys) throw new Error(`${server.name} has lost keys: ${held} of ${keys}`)
    if (performance.now() > giveUpAt)
      throw new Error(`${server.name} still holds ${held} keys after ${GONE_SECONDS_MAX} s, of which ${keys} are live`)
    await delay(500)
  }
}
