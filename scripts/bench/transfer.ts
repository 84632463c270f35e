// The transfer benchmark: runs `quorate import`, `export`, `backup` and `restore` on three local nodes, with some
// records and with ten times as many, and compares the time and the peak memory of each command. It also
// compares the nodes' CPU time for the restore with that for pipelined `SET`s of the same keys. With `--costs`, it
// measures the planner's costs instead.

import { mkdtempDisposableSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { RawClient } from '../harness/raw-redis-client.ts'
import { readArguments, wholeNumber } from '../support/command-line.ts'
import type { Cluster } from '../harness/cluster.ts'
import { runCommand, writeRecords } from '../harness/command.ts'
import { threadCpuSeconds } from '../harness/proc.ts'
import { startCluster } from './parts/cluster.ts'
import { figure, figuresOf } from './parts/figures.ts'
import { publishWithCaption, WRITE } from './parts/manual.ts'
import { machineLine, markdown, printStatus, whole } from './parts/report.ts'
import { inRounds, roundsOf, warmUntilSteady } from './parts/rounds.ts'
import { inSession } from './parts/session.ts'
import { deleteBucket } from './transfer/buckets.ts'
import { measureCosts, publishCosts } from './transfer/costs.ts'

const USAGE = 'npm run bench -- transfer [--records 10000] [--rounds 3] [--atomic] [--costs] [--write]'
const options = {
  records: { type: 'string', default: '10000' },
  rounds: { type: 'string', default: '3' },
  atomic: { type: 'boolean' },
  costs: { type: 'boolean' },
  write: WRITE,
} as const
const { values: flags } = readArguments({ options }, USAGE)
const rounds = roundsOf(flags, USAGE)
const few = wholeNumber('records', flags.records, 100, USAGE)
const many = 10 * few
const conflict = flags.atomic ? 'atomic' : 'lww'
const PIPELINE_DEPTH = 500
const BUCKET = 'users'
const DATABASE = 1
const COMMANDS = ['import', 'export', 'backup', 'restore'] as const

interface Measured {
  readonly perSecond: number
  readonly peakMegabytes: number
  /** The CPU time of all nodes for one record. */
  readonly cpuMicros: number
}

interface Round extends Readonly<Record<(typeof COMMANDS)[number], Measured>> {
  readonly restoreOverSets: number
}

await inSession(async (session) => {
  const cluster = await startCluster(session, { args: ['--resp-databases', `${DATABASE}=${BUCKET}`] }, true)
  if (flags.costs) {
    const costs = await measureCosts(cluster, many, rounds)
    process.stdout.write(`${machineLine()}\n\nCPU µs for each key and each byte:\n${costs}`)
    if (flags.write) publishCosts(costs)
    return
  }
  await warmUntilSteady(async () => (await measure(cluster, few)).import.cpuMicros)
  const rows: string[][] = []
  const ratios: string[] = []
  for (const count of [few, many]) {
    const results = await inRounds(rounds, () => measure(cluster, count))
    for (const command of COMMANDS) {
      const turns = results.map((round) => round[command])
      rows.push([whole(count), `\`${command}\``, ...figuresOf(turns, ['perSecond', 'cpuMicros', 'peakMegabytes'])])
    }
    ratios.push(figure(results.map((round) => round.restoreOverSets)))
  }
  const head = ['Records', 'Command', 'Records a second', "Nodes' CPU µs per record", "Command's peak memory, MB"]
  const table = markdown(head, rows)
  process.stdout.write(`${machineLine()}\n\n${table}\n\n`)
  process.stdout.write(`A restore costs the nodes ${ratios.join(' and ')} times the CPU time of pipelined \`SET\`s.\n`)
  if (flags.write) publishWithCaption('transfer', table)
})

/** Begins and ends with an empty cluster. */
async function measure(cluster: Cluster, count: number): Promise<Round> {
  using folder = mkdtempDisposableSync(join(cluster.folder, 'round-'))
  const file = (name: string): string => join(folder.path, name)
  const cpuMicros = (): number => (1e6 * threadCpuSeconds(cluster.pids)) / count
  const run = async (counter: string, command: string, ...words: string[]): Promise<Measured> => {
    printStatus(`${command} of ${whole(count)} records`)
    const before = cpuMicros()
    const { summary, peakBytes } = await runCommand(cluster.node(0), command, ...words)
    if (summary[counter] !== count)
      throw new Error(`${command} did not handle ${count} records: ${JSON.stringify(summary)}`)
    return {
      perSecond: count / (summary['seconds'] ?? Number.NaN),
      peakMegabytes: peakBytes / 1e6,
      cpuMicros: cpuMicros() - before,
    }
  }
  writeRecords(file('in'), 0, count)
  await cluster.configure(BUCKET, { conflict })
  const imported = await run('created', 'import', file('in'), '--bucket', BUCKET)
  const exported = await run('keys', 'export', file('out'), '--bucket', BUCKET)
  const backup = await run('keys', 'backup', file('backup'))
  await deleteBucket(cluster, BUCKET)

  const restore = await run('created', 'restore', file('backup'))
  await deleteBucket(cluster, BUCKET)

  await cluster.configure(BUCKET, { conflict })
  const sets = setsOf(file('in'))
  const before = cpuMicros()
  await sendPipelined(cluster, sets)
  const restoreOverSets = restore.cpuMicros / (cpuMicros() - before)
  await deleteBucket(cluster, BUCKET)
  return { import: imported, export: exported, backup, restore, restoreOverSets }
}

function setsOf(file: string): string[][] {
  const lines = readFileSync(file, 'utf8').trimEnd().split('\n')
  return lines.map((line) => {
    const { key, value } = JSON.parse(line) as { key: string; value: unknown }
    return ['SET', key, JSON.stringify(value)]
  })
}

async function sendPipelined(cluster: Cluster, sets: readonly string[][]): Promise<void> {
  using client = await RawClient.connect(cluster.node(0).respPort)
  await client.send('SELECT', DATABASE)
  for (let at = 0; at < sets.length; at += PIPELINE_DEPTH) {
    const replies = await client.pipeline(...sets.slice(at, at + PIPELINE_DEPTH))
    const failure = replies.find((reply) => reply !== '+OK')
    if (failure !== undefined) throw new Error(`a SET failed: ${JSON.stringify(failure)}`)
  }
}
