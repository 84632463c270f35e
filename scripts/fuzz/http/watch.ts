// Preloaded into the node's process to measure event loop stalls, which it reports to the parent on request. It uses
// the thread's CPU time, so other load on the machine does not count.

const SAMPLE_MS = 5

export interface Watched {
  /** Stalls of at least `STALL_MS`: when each ended, measured from process start, and its CPU time. */
  readonly stalls: readonly (readonly [endMs: number, cpuMs: number])[]
  readonly worstMs: number
  readonly heapUsed: number
  readonly arrayBuffers: number
}

const STALL_MS = 25
const stalls: [number, number][] = []
let worstMs = 0
let last = process.threadCpuUsage()

if (process.send !== undefined) {
  // A tick that comes on time may cover many short turns of the event loop, so only the CPU time before a late tick
  // counts as a stall.
  let at = performance.now()
  setInterval(() => {
    const now = performance.now()
    const { user, system } = process.threadCpuUsage(last)
    last = process.threadCpuUsage()
    const cpuMs = (user + system) / 1000
    const isLate = now - at > SAMPLE_MS + STALL_MS
    at = now
    if (!isLate || cpuMs < STALL_MS) return
    worstMs = Math.max(worstMs, cpuMs)
    stalls.push([now, cpuMs])
  }, SAMPLE_MS).unref()
  process.on('message', (message) => {
    if (message !== 'watched') return
    const { heapUsed, arrayBuffers } = process.memoryUsage()
    process.send?.({ stalls: stalls.splice(0), worstMs, heapUsed, arrayBuffers } satisfies Watched)
    worstMs = 0
  })
}
