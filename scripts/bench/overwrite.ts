// The overwrite benchmark: overwrites random durable keys for several minutes. It checks that throughput stays even,
// that disk use stays bounded, and that responses do not stall for much longer than the disk itself does.

import { fork } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { readArguments, refuse, wholeNumber } from '../command-line.ts'
import type { SyncReport } from './overwrite/bare-sync.ts'
import { atEvenSpeed, type Second, spanOf, unevenness, WINDOW_SECONDS, windowsOf } from './overwrite/seconds.ts'
import { KeptContexts } from './parts/contexts.ts'
import { diskUsage } from './parts/disk.ts'
import { checked, Driver, type RunResult } from './parts/driver.ts'
import { KEY_BYTES, VALUE_BYTES } from './parts/key-space.ts'
import { machineLine, megabytes, printStatus, tableOf, verdict, whole } from './parts/report.ts'
import { QuorateServer } from './parts/servers.ts'
import { inSession, type Session } from './parts/session.ts'
import { loading, spotChecks } from './parts/tasks.ts'
import { Versions } from './parts/versions.ts'

const USAGE = `npm run bench -- overwrite [--keys 1000000] [--minutes 10] [--writes carried|latest|lww] [--dir DIRECTORY] [--series FILE]
  [--json]`
const { values: flags } = readArguments(
  {
    options: {
      keys: { type: 'string', default: '1000000' },
      minutes: { type: 'string', default: '10' },
      /**
       * `carried` sends the key's last context, `latest` sends `Quorate-Context: latest`, and `lww` uses an LWW bucket.
       */
      writes: { type: 'string', default: 'carried' },
      dir: { type: 'string', default: tmpdir() },
      /** A CSV file for the per-second samples. */
      series: { type: 'string' },
      json: { type: 'boolean', default: false },
    },
  },
  USAGE,
)
const AMPLIFICATION_TARGET = 2
const UNEVENNESS_TARGET = 0.2
const STALL_TARGET_MS = 50
const SPOT_CHECKS = 1000
/** Unsampled load beforehand, for JIT compilation and to let the control loop start. */
const WARM_UP_SECONDS = 10
const WRITES = ['carried', 'latest', 'lww']

const keys = wholeNumber('keys', flags.keys, 1000, USAGE)
const minutes = wholeNumber('minutes', flags.minutes, 1, USAGE)
const { writes } = flags
if (!WRITES.includes(writes)) refuse(`--writes takes one of ${WRITES.join(', ')}`, USAGE)
const rawBytes = keys * (KEY_BYTES + VALUE_BYTES)

await inSession(async (session) => {
  const conflict = writes === 'lww' ? 'lww' : 'siblings'
  const node = await QuorateServer.start(session, { place: flags.dir, conflict })
  const replacing = writes === 'carried' ? new KeptContexts(keys) : writes === 'lww' ? 'blindly' : 'latest'
  const driver = new Driver(node.port, node.dialect(replacing), node.pace)
  const load = checked('load', await driver.run(loading(0, keys, null)))
  printStatus(`${whole(keys)} keys loaded, ${whole(load.perSecond)}/s, disk ${megabytes(diskUsage(node.dataDir))} MB`)

  const versions = new Versions(keys)
  const overwrite = async (seconds: number): Promise<RunResult> => {
    const endAt = performance.now() + seconds * 1000
    const next = () => (performance.now() < endAt ? versions.take(keys, 'put') : null)
    return checked('overwrites', await driver.run(next, { onJudged: versions.done }))
  }
  const bare = bareSync(session, session.folder(flags.dir))
  await overwrite(WARM_UP_SECONDS)
  const seconds: Second[] = []
  const sampling = sampleEachSecond(driver, node.dataDir, bare, seconds)
  session.onEnd(() => clearInterval(sampling))
  // Run slightly longer, because timers drift and the last window would otherwise miss a sample.
  const run = await overwrite(minutes * 60 + 2)
  clearInterval(sampling)
  if (seconds.length < minutes * 60) throw new Error(`only ${seconds.length} seconds of ${minutes} min were sampled`)
  const held = await node.keys()
  if (held !== keys) throw new Error(`the node holds ${held} keys, not ${keys}`)
  checked('reads', await driver.run(spotChecks(SPOT_CHECKS, keys, (index) => versions.of(index))))
  driver.close()
  report(seconds, run)
})

/**
 * Starts the control loop. The returned function gives the slowest append since its last call, and the latest medians.
 */
function bareSync(session: Session, folder: string): () => SyncReport {
  const child = fork(join(import.meta.dirname, 'overwrite', 'bare-sync.ts'), [join(folder, 'bare')])
  const ended = new Promise<void>((resolve) => child.once('exit', () => resolve()))
  session.onEnd(async () => {
    child.kill('SIGKILL')
    await ended
  })
  let slowestMs = 0
  let last = { appendMs: Number.NaN, workMs: Number.NaN }
  // The message comes from this benchmark's own child process, so it needs no validation.
  child.on('message', (reported: SyncReport) => {
    slowestMs = Math.max(slowestMs, reported.slowestMs)
    last = reported
  })
  return () => {
    if (child.exitCode !== null) throw new Error('the control loop exited')
    const reported = { ...last, slowestMs }
    slowestMs = 0
    return reported
  }
}

function sampleEachSecond(driver: Driver, dataDir: string, bare: () => SyncReport, into: Second[]): NodeJS.Timeout {
  let [before, at] = [driver.judged, performance.now()]
  driver.takeSlowestMs()
  bare()
  const timer = setInterval(() => {
    const now = performance.now()
    const control = bare()
    into.push({
      perSecond: ((driver.judged - before) * 1000) / (now - at),
      amplification: diskUsage(dataDir) / rawBytes,
      slowestMs: driver.takeSlowestMs(),
      slowestBareMs: control.slowestMs,
      bareMs: control.appendMs,
      workMs: control.workMs,
    })
    ;[before, at] = [driver.judged, now]
    if (into.length === minutes * 60) clearInterval(timer)
    if (into.length % WINDOW_SECONDS !== 0) return
    const { perSecond, amplification, slowestMs } = spanOf(into.slice(-WINDOW_SECONDS))
    printStatus(
      `${into.length} s: ${whole(perSecond)}/s, disk ${amplification.toFixed(2)} x, slowest ${slowestMs.toFixed(0)} ms`,
    )
  }, 1000)
  return timer
}

function report(seconds: readonly Second[], run: RunResult): void {
  const windows = windowsOf(seconds)
  const all = spanOf(seconds)
  const raw = unevenness(windows.map(({ perSecond }) => perSecond))
  const evenSpeed = atEvenSpeed(windows)
  const even = unevenness(evenSpeed)
  if (flags.series !== undefined) {
    const names = ['perSecond', 'amplification', 'slowestMs', 'slowestBareMs', 'bareMs', 'workMs'] as const
    const rows = seconds.map((second) => names.map((name) => second[name].toFixed(3)).join(','))
    writeFileSync(flags.series, `${[names.join(','), ...rows].join('\n')}\n`)
  }
  if (flags.json) {
    const settings = { keys, minutes, writes }
    process.stdout.write(
      `${JSON.stringify({ machine: machineLine(), settings, run, raw, even, all, seconds }, null, 2)}\n`,
    )
    return
  }
  const beyond = all.slowestMs - all.slowestBareMs
  const lines = [
    machineLine(),
    `${whole(keys)} durable ${KEY_BYTES}-byte keys with ${VALUE_BYTES}-byte values on one node, overwritten at random at full speed (${writes}) for ${minutes} min:`,
    `${whole(run.tasks)} writes, p50 ${run.p50Ms.toFixed(1)} ms, p99 ${run.p99Ms.toFixed(1)} ms, p99.9 ${run.p999Ms.toFixed(1)} ms. Every response was checked, and ${SPOT_CHECKS} random values afterwards.`,
    '',
    'Ten-second windows: the rate with its slowest and fastest second, peak disk use as a multiple of the data, and the slowest response.',
    '"bare" is a 16 KiB append with fdatasync in a control loop on the same disk. "work" is the CPU time of a fixed computation in that',
    'loop, which tracks the machine\'s speed. "corrected" is the rate adjusted for that speed, relative to its median.',
    tableOf(
      [
        'from s',
        'writes/s',
        'min',
        'max',
        'x median',
        'disk x',
        'slowest ms',
        'bare max ms',
        'bare median ms',
        'work ms',
        'corrected',
      ],
      windows.map((window, index) => [
        ...[String(index * WINDOW_SECONDS), whole(window.perSecond), whole(window.leastPerSecond)],
        ...[whole(window.greatestPerSecond), (window.perSecond / raw.median).toFixed(2)],
        ...[window.amplification.toFixed(2), window.slowestMs.toFixed(0), window.slowestBareMs.toFixed(0)],
        ...[
          window.bareMs.toFixed(2),
          window.workMs.toFixed(3),
          ((evenSpeed[index] ?? Number.NaN) / even.median).toFixed(2),
        ],
      ]),
    ),
    `Disk at most ${all.amplification.toFixed(2)} x keys and values (${megabytes(rawBytes)} MB): ${verdict(`<= ${AMPLIFICATION_TARGET}`, all.amplification <= AMPLIFICATION_TARGET)}`,
    `Windows within ${(raw.largest * 100).toFixed(0)} % of their median, ${whole(raw.median)}/s; corrected for machine speed, within ${(even.largest * 100).toFixed(0)} %: ${verdict(`<= ${UNEVENNESS_TARGET * 100} %`, even.largest <= UNEVENNESS_TARGET)}`,
    `Slowest response ${all.slowestMs.toFixed(0)} ms, ${beyond.toFixed(0)} ms longer than the slowest bare append: ${verdict(`<= ${STALL_TARGET_MS}`, beyond <= STALL_TARGET_MS)}`,
  ]
  process.stdout.write(`${lines.join('\n')}\n`)
}
