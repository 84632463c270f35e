// Runs `quorate archive` until a signal, and serves its metrics.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Command } from 'commander'
import { systemCode } from '../../../server/io/system-error.ts'
import { dateTimeMsOf } from '../../../support/date-time.ts'
import { archiveOnce, Archiver, EVERY_MS } from '../../transfer/archive/archiver.ts'
import { onSignals } from '../processes/guarded-command.ts'
import type { CommandIo } from '../terminal/command-io.ts'
import type { MetricsFlags } from './metrics-flags.ts'
import { serveMetrics } from './metrics-server.ts'
import { environmentOf } from './transfer-command.ts'

/** Durations are in seconds. */
interface ArchiveFlags extends MetricsFlags {
  readonly every?: number
  readonly keepAll?: number
  readonly keep?: number
  readonly bucket?: readonly string[]
  readonly once?: boolean
  readonly quiet?: boolean
}

export async function runArchive(directory: string, command: Command, io: CommandIo): Promise<void> {
  const flags = command.optsWithGlobals<ArchiveFlags>()
  const { every, keepAll, keep, bucket: names = [] } = flags
  const [keepAllMs, keepMs] = [keepAll, keep].map((seconds) => seconds && seconds * 1000)
  const options = { keepAllMs, keepMs, names }
  const env = { ...environmentOf(command, io), ...(flags.quiet && { note() {} }) }
  const stop = new AbortController()
  using cleanUp = new DisposableStack()
  cleanUp.defer(onSignals(io, () => stop.abort()))
  if (flags.once) return await archiveOnce(directory, options, env, stop.signal)
  await using archiver = await Archiver.open(directory, options, env, stop.signal)
  if (flags.metricsPort !== undefined)
    cleanUp.defer(await serveMetrics(flags, io, () => metricsOf(archiver, directory)))
  await archiver.run({ everyMs: every === undefined ? EVERY_MS : every * 1000 }, stop.signal)
}

async function metricsOf({ lastPointMs }: Archiver, directory: string): Promise<string> {
  // Loading the library would be a noticeable share of the cost of `--once`.
  const { MetricSet } = await import('../../../support/telemetry/metric-set.ts')
  const set = new MetricSet()
  const help = 'When the stalest bucket of the last complete point was read; 0 if one never was.'
  set.gauge('quorate_archive_last_point_timestamp_seconds', help, [[{}, lastPointMs / 1000]])
  const copiedMs = await lastCopiedMs(directory)
  const copyHelp = "When the newest complete point of the archive's copy began; 0 if there is none."
  if (copiedMs !== null) set.gauge('quorate_archive_last_copied_timestamp_seconds', copyHelp, [[{}, copiedMs / 1000]])
  return await set.text()
}

/** The time that scripts/deploy/copy-archive.sh leaves in the directory. Null if the archive has no copy. */
async function lastCopiedMs(directory: string): Promise<number | null> {
  return await readFile(join(directory, '.copied'), 'utf8').then(
    (text) => dateTimeMsOf(text.trim()) ?? 0,
    (error: unknown) => (systemCode(error) === 'ENOENT' ? null : 0),
  )
}
