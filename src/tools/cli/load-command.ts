// The part of `quorate bench` that loads a running cluster: its options, its phases and its report.

import { InvalidArgumentError, type Command } from 'commander'
import { CommandError } from '../command/exit-status.ts'
import { counted } from '../command/text.ts'
import { print, printJson, printStatus, type CommandIo } from './command-io.ts'
import { credentialsOf } from './credentials.ts'
import { printTable } from './display.ts'
import { level, R_HELP, W_HELP } from './flag-values.ts'
import { keyHeaders, type KeyFlags } from './key-command.ts'
import type { LoadGenerator, LoadPlan, LoadResult } from './load-generator.ts'
import { addNodeFlags, nodeFlags, originsOf } from './node-command.ts'
import { startProgress } from './progress.ts'
import { count, percentage, size, time } from './quantities.ts'

interface LoadFlags extends Pick<KeyFlags, 'r' | 'w' | 'quiet'> {
  readonly duration: number
  readonly concurrency: number
  readonly keys: number
  readonly valueSize: number
  readonly reads?: number
  readonly bucket: string
}

const READ_FRACTION_DEFAULT = 0.5

const HELP = `
Writes its own keys under a random prefix, measures random reads and overwrites
of them, then deletes them. Other keys and bucket settings are not touched.
Each client waits for a response before its next request, so a stall lowers the
rate and shows in few latencies. The load comes from one process, which may be
the bottleneck. --url may name several nodes, separated by commas.`

export function addLoadFlags(command: Command): Command {
  return addNodeFlags(command)
    .option('--duration <time>', 'how long to measure, in seconds or as 30s, 5m', within(time, 0.1, 86_400), 10)
    .option('--concurrency <count>', 'clients, each with one request in flight', within(whole(count), 1, 1024), 32)
    .option('--keys <count>', 'keys to use; at least one for each client', within(whole(count), 1, 1e6), 1000)
    .option('--value-size <size>', 'size of each value, in bytes or as 4KiB', within(whole(size), 0, 16 * 2 ** 20), 100)
    .option('--reads <percent>', 'share of reads (default: 50%)', readFraction)
    .option('--bucket <bucket>', 'the bucket whose settings apply', 'quorate-bench')
    .option('--r <count>', R_HELP, level)
    .option('--w <count>', W_HELP, level)
    .option('-q, --quiet', 'show no progress')
    .addHelpText('after', HELP)
}

export async function runLoad(command: Command, io: CommandIo): Promise<void> {
  // The HTTP client is slow to load, and help does not need it.
  const { NodeClient } = await import('./node-client.ts')
  const { LoadGenerator } = await import('./load-generator.ts')
  const flags = command.opts<LoadFlags>()
  const origins = originsOf(nodeFlags(command), io)
  const nodes = origins.map((origin) => new NodeClient(origin, credentialsOf(nodeFlags(command), io)))
  const concurrency = Math.max(flags.concurrency, nodes.length)
  const plan: LoadPlan = {
    bucket: flags.bucket,
    keys: Math.max(flags.keys, concurrency),
    valueBytes: flags.valueSize,
    concurrency,
    readFraction: flags.reads ?? READ_FRACTION_DEFAULT,
    durationMs: flags.duration * 1000,
    headers: keyHeaders(flags),
  }
  const load = new LoadGenerator(nodes, plan)
  // The first signal ends the measurement early. A second one ends the process.
  const stop = (): void => load.stop()
  process.once('SIGINT', stop).once('SIGTERM', stop)
  try {
    const result = await measure(load, plan, io, flags.quiet ?? false)
    await report(result, plan, origins, io, nodeFlags(command).json ?? false)
  } finally {
    process.off('SIGINT', stop).off('SIGTERM', stop)
    await Promise.all(nodes.map((node) => node.close()))
  }
}

async function measure(load: LoadGenerator, plan: LoadPlan, io: CommandIo, quiet: boolean): Promise<LoadResult> {
  if (!quiet) printStatus(io, `writing ${counted(plan.keys, 'key')}, then measuring for ${plan.durationMs / 1000} s`)
  await load.populate().catch(async (error: unknown) => {
    await load.cleanUp()
    throw error
  })
  const progress = await startProgress(io, quiet)
  const result = await load.measure((fraction) => progress.update(fraction, 'measured')).finally(() => progress.stop())
  if (!(await load.cleanUp())) printStatus(io, `some of the keys ${load.keyPrefix}… were not deleted; they will expire`)
  return result
}

async function report(
  result: LoadResult,
  { bucket, keys, valueBytes, concurrency, readFraction }: LoadPlan,
  urls: readonly string[],
  io: CommandIo,
  json: boolean,
): Promise<void> {
  const { seconds, reads, writes, failures } = result
  if (json) await printJson(io, { urls, bucket, keys, valueBytes, concurrency, readFraction, ...result })
  else {
    const load = `${counted(concurrency, 'client')}, ${counted(keys, 'key')} of ${counted(valueBytes, 'byte')}`
    await print(io, `${seconds.toFixed(1)} s against ${urls.join(', ')}: ${load}\n`)
    const rows = Object.entries({ read: reads, write: writes }).map(([name, stats]) => [
      ...[name, stats.succeeded, stats.strict, stats.failed, stats.perSecond],
      ...(['p50', 'p95', 'p99', 'max'] as const).map((point) => stats.latencyMs?.[point].toFixed(2)),
    ])
    const head = ['operation', 'succeeded', 'strict', 'failed', 'ops/s', 'p50 ms', 'p95 ms', 'p99 ms', 'max ms']
    await printTable(io, head, rows)
  }
  const failed = reads.failed + writes.failed
  if (failed === 0) return
  const reasons = Object.entries(failures).map(([reason, times]) => `  ${times} × ${reason}`)
  throw new CommandError([`${counted(failed, 'request')} failed:`, ...reasons].join('\n'))
}

type Parser = (text: string) => number

function within(parse: Parser, min: number, max: number): Parser {
  return (text) => {
    const value = parse(text)
    if (value < min || value > max) throw new InvalidArgumentError(`Not from ${min} to ${max}.`)
    return value
  }
}

function whole(parse: Parser): Parser {
  return (text) => Math.round(parse(text))
}

function readFraction(text: string): number {
  const fraction = percentage(text)
  // A bare 0.9 could mean 90% or 0.9%.
  const isAmbiguous = fraction > 0 && fraction < 0.01 && !text.includes('%')
  if (fraction > 1 || isAmbiguous) throw new InvalidArgumentError('Not a percentage from 0% to 100%, such as 90%.')
  return fraction
}
