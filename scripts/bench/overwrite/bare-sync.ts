// The control loop of the overwrite benchmark, which runs as a child process during the measurement. It provides two
// controls and reports them to its parent once a second:
// - It appends and fsyncs a WAL-sized batch on the same disk. Its stalls come from the disk and the scheduler.
// - It runs a fixed computation, whose CPU time rises when the machine slows down (on a shared core, for example).

import { createHash } from 'node:crypto'
import { median } from '../parts/metrics.ts'
import { closeSync, fdatasyncSync, ftruncateSync, openSync, rmSync, writeSync } from 'node:fs'

const BATCH = Buffer.alloc(16 << 10, 'b')
const FILE_BYTES_MAX = 64 << 20
/** The pause between appends, so that the control takes little disk bandwidth from the node. */
const PAUSE_MS = 10
const REPORT_MS = 1000
/** Hashing this takes about half a millisecond, so the control uses about 1 % of a core. */
const WORK = Buffer.alloc(256 << 10, 'w')
const WORK_EACH = 5

const [path = ''] = process.argv.slice(2)
const file = openSync(path, 'w')
let written = 0
let slowestMs = 0
let reportedAt = performance.now()
let ticks = 0
let workMs: number[] = []
let appendMs: number[] = []

export interface SyncReport {
  readonly slowestMs: number
  /** The median duration of an append. */
  readonly appendMs: number
  /** The median CPU time of the computation. CPU time excludes waiting for the scheduler. */
  readonly workMs: number
}

function work(): void {
  const before = process.cpuUsage()
  createHash('sha256').update(WORK).digest()
  const { user, system } = process.cpuUsage(before)
  workMs.push((user + system) / 1000)
}

const tick = (): void => {
  const from = performance.now()
  if (written > FILE_BYTES_MAX) {
    ftruncateSync(file, 0)
    written = 0
  }
  writeSync(file, BATCH, 0, BATCH.length, written)
  fdatasyncSync(file)
  written += BATCH.length
  const now = performance.now()
  slowestMs = Math.max(slowestMs, now - from)
  appendMs.push(now - from)
  if (ticks++ % WORK_EACH === 0) work()
  if (now - reportedAt >= REPORT_MS) {
    const report: SyncReport = { slowestMs, appendMs: median(appendMs), workMs: median(workMs) }
    process.send?.(report)
    slowestMs = 0
    workMs = []
    appendMs = []
    reportedAt = now
  }
  setTimeout(tick, PAUSE_MS)
}
tick()

process.on('disconnect', () => {
  closeSync(file)
  rmSync(path, { force: true })
  process.exit()
})
