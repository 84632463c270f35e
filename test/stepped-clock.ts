// A clock on which a test cannot tell how fast its machine is.
//
// A client and its nodes hedge, retry and give up when time passes. On the real clock, a stall of the process therefore
// changes what they send and return. A clock that only the test moves does not suit real sockets, because the test
// cannot know when everything that is in flight has arrived.
//
// This clock follows the real one, but advances only by about `STEP_MS` in a slow iteration of the event loop. Computing
// and stalls thus take almost no time, and an exchange over loopback takes a few steps. Waiting takes as long as ever.
//
// It replaces `Date.now`, `performance.now`, `AbortSignal.timeout` and the timers. Other processes, `new Date()`, Node's
// timeouts on sockets and requests, and vitest's own limits stay on the real clock.

import { AsyncLocalStorage } from 'node:async_hooks'
import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers'
import promisedTimers from 'node:timers/promises'

/** Well below the 20 ms after which a client or a node begins to suspect its peer. */
const STEP_MS = 2
/** The share of any further time that counts. The client tells the order of two events by their times. */
const EXCESS_SHARE = 1 / 1000

const real = { ...timers, delay: promisedTimers.setTimeout, now: performance.now.bind(performance) }
const pending = new Set<SteppedTimer>()
/** Both clocks at the latest step. */
let latest = { realMs: real.now(), ms: real.now() }
let isInstalled = false

function nowAt(realMs: number): number {
  const elapsedMs = realMs - latest.realMs
  return latest.ms + Math.min(elapsedMs, STEP_MS) + EXCESS_SHARE * Math.max(0, elapsedMs - STEP_MS)
}

function now(): number {
  return nowAt(real.now())
}

function step(): void {
  const realMs = real.now()
  latest = { realMs, ms: nowAt(realMs) }
  const due: SteppedTimer[] = []
  for (const timer of pending) if (timer.dueAt <= latest.ms) due.push(timer)
  // Each gets an immediate of its own, so that promise callbacks run between two timers, as they do in Node.
  for (const timer of due.sort((a, b) => a.dueAt - b.dueAt)) real.setImmediate(() => timer.fireIfDue())
}

/** Stands in for Node's `Timeout`. None keeps the process alive, because vitest does that. */
class SteppedTimer {
  dueAt = 0
  readonly #callback: () => void
  readonly #delayMs: number
  readonly #repeats: boolean
  #hasRef = true
  #isClosed = false

  constructor(callback: () => void, delayMs: number | undefined, repeats: boolean) {
    this.#callback = AsyncLocalStorage.bind(callback)
    this.#delayMs = Math.max(1, delayMs || 1)
    this.#repeats = repeats
    this.refresh()
  }

  fireIfDue(): void {
    if (this.dueAt > now() || !pending.delete(this)) return
    if (this.#repeats) this.refresh()
    this.#callback()
  }

  refresh(): this {
    this.dueAt = now() + this.#delayMs
    if (!this.#isClosed) pending.add(this)
    return this
  }

  close(): void {
    this.#isClosed = true
    pending.delete(this)
  }

  ref(): this {
    this.#hasRef = true
    return this
  }

  unref(): this {
    this.#hasRef = false
    return this
  }

  hasRef(): boolean {
    return this.#hasRef
  }
}

function timerStarter(repeats: boolean) {
  return (callback: (...args: unknown[]) => void, delayMs?: number, ...args: unknown[]): SteppedTimer =>
    new SteppedTimer(() => callback(...args), delayMs, repeats)
}

function clearTimer(timer: SteppedTimer | NodeJS.Timeout | undefined): void {
  if (timer instanceof SteppedTimer) timer.close()
  else real.clearTimeout(timer)
}

async function delay<T>(delayMs = 1, value?: T, options?: Parameters<typeof real.delay>[2]): Promise<T | undefined> {
  const dueAt = now() + delayMs
  do await real.delay(Math.max(1, dueAt - now()), undefined, options)
  while (now() < dueAt)
  return value
}

function timeoutSignal(delayMs: number): AbortSignal {
  const controller = new AbortController()
  setTimeout(
    () => controller.abort(new DOMException('The operation was aborted due to timeout', 'TimeoutError')),
    delayMs,
  )
  return controller.signal
}

/** Puts this process on the stepped clock for good. The client keeps the timers that it finds when it is loaded. */
export function installSteppedClock(): void {
  if (isInstalled) return
  isInstalled = true
  latest = { realMs: real.now(), ms: real.now() }
  real.setInterval(step, 1).unref()
  const stepped = {
    setTimeout: timerStarter(false),
    setInterval: timerStarter(true),
    clearTimeout: clearTimer,
    clearInterval: clearTimer,
  }
  Object.assign(globalThis, stepped)
  Object.assign(timers, stepped)
  Object.assign(promisedTimers, { setTimeout: delay })
  syncBuiltinESMExports()
  const { timeOrigin } = performance
  performance.now = now
  Date.now = () => Math.floor(timeOrigin + now())
  AbortSignal.timeout = timeoutSignal
}

/** Lets this much time pass at once, as a stall does on the real clock. */
export function stall(ms: number): void {
  latest.ms += ms
}
