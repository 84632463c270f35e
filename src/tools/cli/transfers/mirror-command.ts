// Runs `quorate mirror`: connects to both clusters, runs the mirror's loop until a signal, and reports on it.

import { convertProcessSignalToExitCode } from 'node:util'
import { CommandError, UsageError } from '../../command/exit-status.ts'
import { hintsWarning } from '../../command/hints-warning.ts'
import { counted, quote } from '../../command/text.ts'
import { MIRROR_BUCKET } from '../../../server/service/new-buckets.ts'
import { MetricSet } from '../../../support/telemetry/metric-set.ts'
import type { MirrorLoop } from '../../transfer/mirror-loop.ts'
import type { MirrorTarget } from '../../transfer/mirror-target.ts'
import { prepareMirror } from '../../transfer/mirror.ts'
import { Stopwatch } from '../../transfer/summary.ts'
import { type CommandIo, print, printJson, printStatus, warn } from '../terminal/command-io.ts'
import { formatAge } from '../terminal/display.ts'
import { onSignals } from '../processes/guarded-command.ts'
import type { MetricsFlags } from './metrics-flags.ts'
import { serveMetrics } from './metrics-server.ts'
import { checkSides, openSide, type SideFlags } from './mirror-sides.ts'
import { startProgress } from '../terminal/progress.ts'

interface MirrorFlags extends SideFlags, MetricsFlags {
  readonly quiet?: boolean
}

const HOW_TO_SWITCH =
  'when the mirror is no longer behind: stop the writers, stop the mirror, run it again with --once, give the new bucket standby=false, and then switch the applications to it'
const REPORT_MS = 500
/** After a signal, the page in progress has this long to reach the target. */
const STOP_MS = 5000

export async function runMirror(flags: MirrorFlags, io: CommandIo): Promise<void> {
  checkSides(flags, io)
  checkBuckets(flags)
  const from = await openSide('from', flags, io)
  await using _from = from.connection
  const to = await openSide('to', flags, io)
  await using _to = to.connection
  const loop = await prepareMirror(from, to, flags, (line) => warn(io, line))
  await supervise(loop, flags, io)
}

function checkBuckets({ bucket, into, cursorBucket, newSource }: MirrorFlags): void {
  for (const [flag, name] of Object.entries({ '--bucket': bucket, '--into': into, '--cursor-bucket': cursorBucket }))
    if (name === '') throw new UsageError(`${flag} is empty; give it the name of a bucket`)
  if (bucket === cursorBucket) throw new UsageError('--cursor-bucket must differ from --bucket')
  if (into === cursorBucket || into === MIRROR_BUCKET)
    throw new UsageError(`${quote(into)} holds the cursors of mirrors; give --into another bucket`)
  if (into !== undefined && newSource !== undefined)
    throw new UsageError('--new-source does not go with --into, where a new source needs an empty bucket')
}

async function supervise(loop: MirrorLoop, flags: MirrorFlags, io: CommandIo): Promise<void> {
  const { from, to, target } = loop.parts
  const stopwatch = new Stopwatch()
  const stop = new AbortController()
  using cleanUp = new DisposableStack()
  if (flags.metricsPort !== undefined) cleanUp.defer(await serveMetrics(flags, io, () => metricsOf(loop)))
  cleanUp.defer(await report(loop, flags, io))
  cleanUp.defer(
    onSignals(io, (signal) => {
      stop.abort(signal)
      from.connection.abort()
      setTimeout(() => to.connection.abort(), STOP_MS).unref()
    }),
  )
  try {
    while (!stop.signal.aborted && (await loop.step()));
  } catch (error) {
    if (!stop.signal.aborted || !(error instanceof CommandError)) throw error
  }
  // If the target's requests were aborted, saving fails too. The stored state then still lists their keys as in doubt,
  // meaning that they may get a late write.
  await loop.save().catch((error: unknown) => {
    if (!stop.signal.aborted || !(error instanceof CommandError)) throw error
    warn(io, 'the target did not answer in time, so the next run repeats the last page')
  })
  cleanUp.dispose()
  const { written, deleted, unchanged } = target.counts
  const keys = written + deleted + unchanged
  const flaws = flawsOf(loop)
  if (!flags.once) for (const flaw of flaws) warn(io, flaw)
  const retries = from.connection.retries + to.connection.retries
  const into = flags.into === undefined ? '' : ` into ${quote(flags.into)}`
  if (flags.json)
    await printJson(io, {
      bucket: flags.bucket,
      into: flags.into,
      ...target.counts,
      inDoubt: target.doubts.size,
      skipped: target.skipped.size,
      retries,
      lagSeconds: loop.lagSeconds,
      ...stopwatch.json(keys),
    })
  else await print(io, `${quote(flags.bucket)} mirrored${into} ${stopwatch.describe(keys)}: ${describe(target)}\n`)
  const signal = stop.signal.reason as NodeJS.Signals | undefined
  if (flags.once && signal)
    throw new CommandError('stopped before the target had caught up', convertProcessSignalToExitCode(signal))
  if (flags.once && flaws.length > 0) throw new CommandError(flaws.join('\n'))
}

/** The reasons for which the target may differ from the source, although the mirror has caught up. */
function flawsOf({ parts: { source, target }, settings, hintsPending, needsPrune }: MirrorLoop): string[] {
  const { skipped, doubts } = target
  return [
    skipped.size > 0 && `${counted(skipped.size, 'key')} could not be copied; fix the cause and run the mirror again`,
    doubts.size > 0 &&
      `${counted(doubts.size, 'key')} may still get a late write; run the mirror again while all nodes of the target are up`,
    hintsPending && `source: ${hintsWarning(source.name, 'the target may lack them')}`,
    needsPrune &&
      'the target may have keys that the source has deleted or lost; back up the target if you need them, and run the mirror with --once --prune',
    settings.flaw,
  ].filter((flaw) => typeof flaw === 'string')
}

function describe({ counts: { written, deleted, unchanged }, skipped }: MirrorTarget): string {
  return `${written} written, ${deleted} deleted, ${unchanged} unchanged${skipped.size > 0 ? `, ${skipped.size} skipped` : ''}`
}

/** Shows the progress. Returns a function that stops showing it. */
async function report(loop: MirrorLoop, flags: MirrorFlags, io: CommandIo): Promise<() => void> {
  if (flags.into !== undefined && !flags.once && !flags.quiet) printStatus(io, HOW_TO_SWITCH)
  const progress = await startProgress(io, flags.quiet === true, false)
  const timer = setInterval(() => {
    const lag = loop.isCaughtUp && loop.lagSeconds < 1 ? 'caught up' : `${formatAge(loop.lagSeconds * 1000)} behind`
    progress.update(null, `${describe(loop.parts.target)}; ${lag}`)
  }, REPORT_MS)
  return () => {
    clearInterval(timer)
    progress.stop()
  }
}

function metricsOf(loop: MirrorLoop): Promise<string> {
  const { from, to, source, target, options } = loop.parts
  const set = new MetricSet()
  const labels = {
    bucket: source.name,
    shard: options.shard ?? '0/1',
    ...(options.into !== undefined && { into: options.into }),
  }
  const by = (label: string, counts: Record<string, number>): [Record<string, string>, number][] =>
    Object.entries(counts).map(([name, count]) => [{ ...labels, [label]: name }, count])
  const retries = { source: from.connection.retries, target: to.connection.retries }
  set.gauge('quorate_mirror_lag_seconds', 'How far the target is behind the source.', [[labels, loop.lagSeconds]])
  set.gauge('quorate_mirror_keys_in_doubt', 'Keys that may still get a late write.', [[labels, target.doubts.size]])
  set.gauge('quorate_mirror_keys_skipped', 'Keys that could not be copied.', [[labels, target.skipped.size]])
  set.gauge('quorate_mirror_needs_prune', '1 while a run with --prune is due.', [[labels, Number(loop.needsPrune)]])
  set.counter('quorate_mirror_keys_total', 'Keys that were compared, by outcome.', by('outcome', target.counts))
  set.counter('quorate_mirror_retries_total', 'Requests and keys that were sent again.', by('side', retries))
  set.counter('quorate_mirror_full_copies_total', 'Starts without a usable cursor.', [[labels, loop.fullCopies]])
  return set.text()
}
