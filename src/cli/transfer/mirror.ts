// Runs `quorate mirror`: connects to both clusters, finds the stored position, and reports on `mirror-loop.ts`.

import { once } from 'node:events'
import { createServer } from 'node:http'
import { explainingListen, joinAddress } from '../../io/listen-address.ts'
import { MetricSet } from '../../telemetry/metric-set.ts'
import { type CommandIo, print, printJson, printStatus, warn } from '../command-io.ts'
import { counted, formatAge } from '../display.ts'
import { CommandError, UsageError } from '../exit-status.ts'
import { onSignals, statusOfSignal } from '../guarded-command.ts'
import { every, startProgress } from '../progress.ts'
import { quote } from '../terminal-text.ts'
import { holdsKeys } from './bucket-reader.ts'
import { type Bucket, lookUpBucket } from './buckets.ts'
import { Connection } from './connection.ts'
import { MirrorLoop, type MirrorParts, type Side } from './mirror-loop.ts'
import { type MirrorState, StateStore } from './mirror-state.ts'
import { MirrorTarget, prepareTarget } from './mirror-target.ts'
import { Stopwatch } from './summary.ts'

type SideName = 'from' | 'to'

interface MirrorFlags
  extends
    Readonly<Record<SideName | 'bucket' | 'cursorBucket' | 'metricsHost', string>>,
    Readonly<Partial<Record<`${SideName}${'Token' | 'TlsCa' | 'TlsName'}` | 'shard' | 'token' | 'tlsCa', string>>>,
    Readonly<Partial<Record<'once' | 'prune' | 'fromStart' | 'quiet' | 'json', boolean>>> {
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
  if (from.connection.clusterId === to.connection.clusterId)
    throw new UsageError('--from and --to lead to the same cluster')
  const prepare = async (): Promise<readonly [Bucket, Bucket]> => {
    const bucket = await lookUpSource(from, flags.bucket)
    return [bucket, await to.ask(prepareTarget(to.connection, bucket, io))]
  }
  const [source, bucket] = await prepare()
  const mirrorName = `${source.name}/${from.connection.clusterId}`
  const store = new StateStore(to.connection, flags.cursorBucket, mirrorName, flags.shard ?? '0/1')
  const stored = await to.ask(store.load())
  if (stored === 'damaged') warn(io, 'the stored cursor is damaged, so all keys are compared again')
  let state: MirrorState =
    stored !== 'damaged' && stored ? stored : { cursor: null, doubts: [], syncedAtMs: null, generation: null }
  // An empty target may have been deleted since the cursors were stored, even if it reports no generation.
  const isEmpty = !(await to.ask(holdsKeys(to.connection, { ...bucket, readLevels: ['quorum'] })))
  if (isEmpty) await to.ask(store.forgetOtherShards())
  if (isEmpty || flags.fromStart) state = { ...state, cursor: null }
  const parts = { from, to, source, target: new MirrorTarget(to.connection, bucket, io), store, flags, io, prepare }
  await supervise(new MirrorLoop(parts, state), parts, flags)
}

async function lookUpSource({ connection, ask }: Side, bucket: string): Promise<Bucket> {
  const source = await ask(lookUpBucket(connection, bucket))
  const name = quote(bucket)
  if (source.dataType !== null)
    throw new CommandError(
      `${name} has conflict=${source.dataType}; only siblings, lww and atomic buckets can be mirrored`,
    )
  if (!source.settings['changesSeconds'])
    throw new CommandError(
      `${name} does not exist in the source, or has no change feed; if the name is right, run this there: quorate bucket ${name} changesSeconds=1d`,
    )
  return source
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
    retryFor: flags.retryFor ?? (flags.once ? 30 : Infinity),
  }
  const env = { QUORATE_TOKEN: io.env[`${variable}_TOKEN`], QUORATE_TLS_CA: io.env[`${variable}_TLS_CA`] }
  const connection = await ask(Connection.open(options, { ...io, env }, (message) => warn(io, reworded(message))))
  const isDue = every(WARNING_MS)
  connection.onRetry = (reason) => {
    if (isDue()) warn(io, `${name}: retrying after: ${reason.replace(/\n */g, ' ')}`)
  }
  return { connection, ask }
}

async function supervise(loop: MirrorLoop, parts: MirrorParts, flags: MirrorFlags): Promise<void> {
  const { from, to, target, io } = parts
  const stopwatch = new Stopwatch()
  const stop = new AbortController()
  using cleanUp = new DisposableStack()
  if (flags.metricsPort !== undefined) cleanUp.defer(await serveMetrics(flags, io, () => metricsOf(loop, parts)))
  cleanUp.defer(await report(loop, parts, flags))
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
}

function describe({ counts: { written, deleted, unchanged } }: MirrorTarget): string {
  return `${written} written, ${deleted} deleted, ${unchanged} unchanged`
}

/** Shows the progress. Returns a function that stops. */
async function report(loop: MirrorLoop, { target, io }: MirrorParts, flags: MirrorFlags): Promise<() => void> {
  const progress = await startProgress(io, flags.quiet === true, false)
  const timer = setInterval(() => {
    const lag = loop.isCaughtUp && loop.lagSeconds < 1 ? 'caught up' : `${formatAge(loop.lagSeconds * 1000)} behind`
    progress.update(null, `${describe(target)}; ${lag}`)
  }, REPORT_MS)
  return () => {
    clearInterval(timer)
    progress.stop()
  }
}

function metricsOf(loop: MirrorLoop, { from, to, source, target, flags }: MirrorParts): Promise<string> {
  const set = new MetricSet()
  const labels = { bucket: source.name, shard: flags.shard ?? '0/1' }
  const by = (label: string, counts: Record<string, number>): [Record<string, string>, number][] =>
    Object.entries(counts).map(([name, count]) => [{ ...labels, [label]: name }, count])
  const retries = { source: from.connection.retries, target: to.connection.retries }
  set.gauge('quorate_mirror_lag_seconds', 'How far the target is behind the source.', [[labels, loop.lagSeconds]])
  set.gauge('quorate_mirror_keys_in_doubt', 'Keys that may still get a late write.', [[labels, target.doubts.size]])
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
