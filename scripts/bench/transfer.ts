// The transfer benchmark: runs `quorate import`, `export`, `backup` and `restore` on three local nodes, once with some
// records and once with ten times as many, and compares the time and the peak memory of each command. It also
// compares the nodes' CPU time for the restore with that for pipelined `SET`s of the same keys.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { RawClient } from '../../test/server/resp/raw-client.ts'
import { readArguments, wholeNumber } from '../command-line.ts'
import type { Cluster } from '../harness/cluster.ts'
import { runCommand, writeRecords } from '../harness/command.ts'
import type { NodeProcess } from '../harness/node-process.ts'
import { threadCpuSeconds } from '../harness/proc.ts'
import { until } from '../harness/waiting.ts'
import { startCluster } from './parts/cluster.ts'
import { machineLine, markdown, printStatus, whole } from './parts/report.ts'
import { inSession, type Session } from './parts/session.ts'

const USAGE = 'npm run bench -- transfer [--records 10000] [--atomic]'
const { values: flags } = readArguments(
  { options: { records: { type: 'string', default: '10000' }, atomic: { type: 'boolean' } } },
  USAGE,
)
const few = wholeNumber('records', flags.records, 100, USAGE)
const many = 10 * few
const conflict = flags.atomic ? 'atomic' : 'lww'
const PIPELINE_DEPTH = 500

interface Measured {
  readonly command: string
  readonly perSecond: number
  readonly peakBytes: number
  /** The CPU time of all nodes for one record. */
  readonly cpuMicros: number
}

interface Run {
  readonly commands: readonly Measured[]
  readonly restoreOverSets: number
}

await inSession(async (session) => {
  const small = await session.scoped((scope) => measure(scope, few))
  const large = await session.scoped((scope) => measure(scope, many))
  const rows = large.commands.map((ofMany, at) => {
    const ofFew = small.commands[at] as Measured
    return [
      `\`${ofMany.command}\``,
      `${whole(ofFew.perSecond)} and ${whole(ofMany.perSecond)}`,
      `${whole(ofFew.cpuMicros)} and ${whole(ofMany.cpuMicros)} µs`,
      `${whole(ofFew.peakBytes / 1e6)} and ${whole(ofMany.peakBytes / 1e6)} MB`,
    ]
  })
  const head = [`${whole(few)} and ${whole(many)} records`, 'Records a second', "Nodes' CPU per record", 'Peak memory']
  const ratios = `${small.restoreOverSets.toFixed(2)} and ${large.restoreOverSets.toFixed(2)}`
  process.stdout.write(`${machineLine()}\n\n${markdown(head, rows)}\n\n`)
  process.stdout.write(`A restore costs the nodes ${ratios} times the CPU time of pipelined \`SET\`s.\n`)
})

async function measure(session: Session, count: number): Promise<Run> {
  const cluster = await startCluster(session, { args: ['--resp-databases', '0=warm-up,1=sets'] }, true)
  const file = (name: string): string => join(cluster.folder, name)
  const cpuMicros = (): number => (1e6 * threadCpuSeconds(cluster.pids)) / count
  const run = async (counter: string, command: string, ...words: string[]): Promise<Measured> => {
    printStatus(`${command} of ${whole(count)} records`)
    const before = cpuMicros()
    const { summary, peakBytes } = await runCommand(cluster.node(0), command, ...words)
    if (summary[counter] !== count)
      throw new Error(`${command} did not handle ${count} records: ${JSON.stringify(summary)}`)
    return {
      command,
      perSecond: count / (summary['seconds'] ?? Number.NaN),
      peakBytes,
      cpuMicros: cpuMicros() - before,
    }
  }
  writeRecords(file('in'), 0, count)
  for (const bucket of ['users', 'warm-up', 'sets']) await cluster.configure(bucket, { conflict })
  const commands = [
    await run('created', 'import', file('in'), '--bucket', 'users'),
    await run('keys', 'export', file('out'), '--bucket', 'users'),
    await run('keys', 'backup', file('backup')),
  ]
  await cluster.http.call(cluster.node(0).url, 'DELETE', '/v1/buckets/users')
  // Freeing the deleted records is no part of the restore's cost.
  for (const node of cluster.nodes) await until('the deleted records are freed', () => isEmpty(cluster, node), 300_000)
  const restore = await run('created', 'restore', file('backup'))

  const sets = setsOf(file('in'))
  await sendPipelined(cluster, 0, sets.slice(0, few))
  const before = cpuMicros()
  await sendPipelined(cluster, 1, sets)
  return { commands: [...commands, restore], restoreOverSets: restore.cpuMicros / (cpuMicros() - before) }
}

async function isEmpty(cluster: Cluster, node: NodeProcess): Promise<boolean> {
  const { body } = await cluster.call(node, 'GET', '/v1/stats')
  const { storage } = JSON.parse(body.toString()) as { storage: { keys: number } }
  return storage.keys === 0
}

function setsOf(file: string): string[][] {
  const lines = readFileSync(file, 'utf8').trimEnd().split('\n')
  return lines.map((line) => {
    const { key, value } = JSON.parse(line) as { key: string; value: unknown }
    return ['SET', key, JSON.stringify(value)]
  })
}

async function sendPipelined(cluster: Cluster, database: number, sets: readonly string[][]): Promise<void> {
  using client = await RawClient.connect(cluster.node(0).respPort)
  await client.send('SELECT', database)
  for (let at = 0; at < sets.length; at += PIPELINE_DEPTH) {
    const replies = await client.pipeline(...sets.slice(at, at + PIPELINE_DEPTH))
    const failure = replies.find((reply) => reply !== '+OK')
    if (failure !== undefined) throw new Error(`a SET failed: ${JSON.stringify(failure)}`)
  }
}
