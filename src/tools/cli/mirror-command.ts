// Runs `quorate mirror`: connects to both clusters, runs the mirror's loop until a signal, and reports on it.

import { once } from 'node:events'
import { createServer } from 'node:http'
import { CommandError, UsageError } from '../command/exit-status.ts'
import { counted, quote } from '../command/text.ts'
import { explainingListen, joinAddress } from '../../server/io/listen-address.ts'
import { MetricSet } from '../../support/telemetry/metric-set.ts'
import type { MirrorLoop, MirrorOptions, Side } from '../transfer/mirror-loop.ts'
import type { MirrorTarget } from '../transfer/mirror-target.ts'
import { prepareMirror } from '../transfer/mirror.ts'
import { Stopwatch } from '../transfer/summary.ts'
import { type CommandIo, print, printJson, printStatus, warn } from './command-io.ts'
import { formatAge } from './display.ts'
import { onSignals } from './guarded-command.ts'
import { statusOfSignal } from './signals.ts'
import { every, startProgress } from './progress.ts'
import { openConnection } from './transfer-command.ts'

type SideName = 'from' | 'to'

type CredentialFlag = `${SideName}${'Token' | 'TlsCa' | 'TlsName'}` | 'token' | 'tlsCa'

interface MirrorFlags extends MirrorOptions, Record<SideName, string>, Partial<Record<CredentialFlag, string>> {
  readonly proxy?: string
  readonly quiet?: boolean
  readonly json?: boolean
  readonly metricsHost: string
  readonly metricsPort?: number
  readonly retryFor?: number
}

const REPORT_MS = 500
const WARNING_MS = 10_000
/** After a signal, the page in progress has this long to reach the target. */
const STOP_MS = 5000

export async function runMirror(flags: MirrorFlags, io: CommandIo): Promise<void> {
  if ((flags.token ?? flags.tlsCa) !== undefined)
    throw new UsageError(
      'each cluster has its own credentials; use --from-token, --to-token, --from-tls-ca and --to-tls-ca',
    )
  if (flags.bucket === flags.cursorBucket) throw new UsageError('--cursor-bucket must differ from --bucket')
  const from = await openSide('from', flags, io)
  await using _from = from.connection
  const to = await openSide('to', flags, io)
  await using _to = to.connection
  const loop = await prepareMirror(from, to, flags, (line) => warn(io, line))
  await supervise(loop, flags, io)
}

/** Shared error messages name `--url`, `--token` and their variables, but the mirror has its own for each side. */
async function openSide(side: SideName, flags: MirrorFlags, io: CommandIo): Promise<Side> {
  const variable = `QUORATE_${side.toUpperCase()}`
  const name = side === 'from' ? 'source' : 'target'
  const reworded = (message: string): string =>
    `${name}: ${message}`
      .replaceAll(' or QUORATE_URL', '')
      .replaceAll('--url', `--${side}`)
      .replace(/--(?=token|tls-ca|tls-name)/g, `--${side}-`)
      .replace(/QUORATE(?=_TOKEN|_TLS_CA)/g, variable)
  const ask: Side['ask'] = (work) =>
    work.catch((error: unknown) => {
      throw error instanceof CommandError ? new CommandError(reworded(error.message), error.status) : error
    })
  const options = {
    url: flags[side],
    token: flags[`${side}Token`],
    tlsCa: flags[`${side}TlsCa`],
    tlsName: flags[`${side}TlsName`],
    proxy: flags.proxy,
    retryFor: flags.retryFor ?? (flags.once ? 30 : Infinity),
  }
  const env = {
    QUORATE_TOKEN: io.env[`${variable}_TOKEN`],
    QUORATE_TLS_CA: io.env[`${variable}_TLS_CA`],
    QUORATE_PROXY: io.env['QUORATE_PROXY'],
  }
  const connection = await ask(openConnection(options, { ...io, env }, (message) => warn(io, reworded(message))))
  const isDue = every(WARNING_MS)
  connection.onRetry = (reason) => {
    if (isDue()) warn(io, `${name}: retrying after: ${reason.replace(/\n */g, ' ')}`)
  }
  return { connection, ask }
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
  // If the target's requests were aborted, this fails too, and the stored state keeps their keys in doubt.
  await loop.save().catch((error: unknown) => {
    if (!stop.signal.aborted || !(error instanceof CommandError)) throw error
    warn(io, 'the target did not answer in time, so the next run repeats the last page')
  })
  cleanUp.dispose()
  const { written, deleted, unchanged } = target.counts
  const keys = written + deleted + unchanged
  const skipped = target.skipped.size
  const inDoubt = target.doubts.size
  if (inDoubt > 0)
    warn(
      io,
      `${counted(inDoubt, 'key')} may still get a late write; run the mirror again while all nodes of the target are up`,
    )
  const retries = from.connection.retries + to.connection.retries
  if (flags.json)
    await printJson(io, {
      bucket: flags.bucket,
      ...target.counts,
      inDoubt,
      skipped,
      retries,
      lagSeconds: loop.lagSeconds,
      ...stopwatch.json(keys),
    })
  else await print(io, `${quote(flags.bucket)} mirrored ${stopwatch.describe(keys)}: ${describe(target)}\n`)
  if (flags.once && stop.signal.aborted)
    throw new CommandError(
      'stopped before the target had caught up',
      statusOfSignal(stop.signal.reason as NodeJS.Signals),
    )
  if (flags.once && skipped > 0)
    throw new CommandError(
      `${counted(skipped, 'key')} could not be copied, and the target has all others; fix the cause and run the mirror again`,
    )
}

function describe({ counts: { written, deleted, unchanged }, skipped }: MirrorTarget): string {
  return `${written} written, ${deleted} deleted, ${unchanged} unchanged${skipped.size > 0 ? `, ${skipped.size} skipped` : ''}`
}

/** Shows the progress. Returns a function that stops. */
async function report(loop: MirrorLoop, flags: MirrorFlags, io: CommandIo): Promise<() => void> {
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
  const labels = { bucket: source.name, shard: options.shard ?? '0/1' }
  const by = (label: string, counts: Record<string, number>): [Record<string, string>, number][] =>
    Object.entries(counts).map(([name, count]) => [{ ...labels, [label]: name }, count])
  const retries = { source: from.connection.retries, target: to.connection.retries }
  set.gauge('quorate_mirror_lag_seconds', 'How far the target is behind the source.', [[labels, loop.lagSeconds]])
  set.gauge('quorate_mirror_keys_in_doubt', 'Keys that may still get a late write.', [[labels, target.doubts.size]])
  set.gauge('quorate_mirror_keys_skipped', 'Keys that could not be copied.', [[labels, target.skipped.size]])
  set.counter('quorate_mirror_keys_total', 'Keys that were compared, by outcome.', by('outcome', target.counts))
  set.counter('quorate_mirror_retries_total', 'Requests and keys that were sent again.', by('side', retries))
  set.counter('quorate_mirror_full_copies_total', 'Starts without a usable cursor.', [[labels, loop.fullCopies]])
  return set.text()
}

/** Returns a function that stops serving. */
async function serveMetrics(flags: MirrorFlags, io: CommandIo, text: () => Promise<string>): Promise<() => void> {
  const { metricsHost: host, metricsPort: port = 0 } = flags
  const server = createServer((request, response) => {
    if (request.url?.split('?')[0] !== '/metrics') return void response.writeHead(404).end()
    void text().then((body) => response.writeHead(200, { 'content-type': 'text/plain; version=0.0.4' }).end(body))
  })
  const address = { host, port, hostFlag: '--metrics-host', portFlag: '--metrics-port' }
  await explainingListen(address, once(server.listen({ host, port }), 'listening')).catch((error: Error) => {
    throw new UsageError(error.message)
  })
  const bound = server.address()
  if (typeof bound === 'object' && bound) printStatus(io, `metrics at http://${joinAddress(host, bound.port)}/metrics`)
  return () => server.close().closeAllConnections()
}
