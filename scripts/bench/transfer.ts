// The transfer benchmark: runs `quorate import`, `export`, `backup` and `restore` on three local nodes, once with some
// records and once with ten times as many, and compares the time and the peak memory of each command.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { readArguments, wholeNumber } from '../command-line.ts'
import { Cluster } from '../torture/cluster.ts'
import { MAIN } from '../torture/node-process.ts'
import { machineLine, megabytes, printStatus, tableOf, verdict, whole } from './parts/report.ts'
import { inSession, type Session } from './parts/session.ts'
import { cpuSeconds } from './quorum/processes.ts'

const USAGE = 'npm run bench -- transfer [--records 30000] [--json]'
const { values: flags } = readArguments(
  { options: { records: { type: 'string', default: '30000' }, json: { type: 'boolean', default: false } } },
  USAGE,
)
const records = wholeNumber('records', flags.records, 100, USAGE)

const TARGET_PER_SECOND = 5000
const SCALE = 10
/** How far the time per record and the memory may grow with the number of records. */
const GROWTH_MAX = 1.25
const REPORT_USAGE = 'process.on("exit", () => process.stdout.write(JSON.stringify(process.resourceUsage())))'

interface Measured {
  readonly step: string
  readonly records: number
  /** As the command reports it, without the start of its process. */
  readonly seconds: number
  readonly peakBytes: number
  readonly commandCpuSeconds: number
  readonly nodesCpuSeconds: number
}

await inSession(async (session) => {
  const [small, large] = [await measure(session, records), await measure(session, records * SCALE)]
  if (flags.json)
    return void process.stdout.write(`${JSON.stringify({ machine: machineLine(), small, large }, null, 2)}\n`)
  const rows = large.map((one, at) => {
    const before = small[at] ?? one
    const [rate, time, memory] = [
      one.records / one.seconds,
      one.seconds / before.seconds,
      one.peakBytes / before.peakBytes,
    ]
    const hasTarget = one.step === 'import' || one.step === 'export'
    return [
      ...[one.step, whole(before.records / before.seconds), whole(rate)],
      hasTarget ? verdict(`>= ${whole(TARGET_PER_SECOND)}`, rate >= TARGET_PER_SECOND) : '',
      [one.commandCpuSeconds, one.nodesCpuSeconds].map((cpu) => whole((cpu * 1e6) / one.records)).join(' + '),
      `${time.toFixed(1)} ${verdict(`<= ${SCALE * GROWTH_MAX}`, time <= SCALE * GROWTH_MAX)}`,
      `${megabytes(before.peakBytes)}, ${megabytes(one.peakBytes)}`,
      `${memory.toFixed(2)} ${verdict(`<= ${GROWTH_MAX}`, memory <= GROWTH_MAX)}`,
    ]
  })
  const rates = [records, records * SCALE].map((count) => `/s of ${whole(count)}`)
  const table = tableOf(
    ['command', ...rates, 'target', 'CPU µs: CLI + nodes', 'time ratio', 'peak MB', 'memory ratio'],
    rows,
  )
  process.stdout.write(
    `${machineLine()}\nRecords of about 100 bytes, on three durable nodes with N=3 and quorums.\n\n${table}\n`,
  )
})

async function measure(session: Session, count: number): Promise<Measured[]> {
  const cluster = await Cluster.prepare({ nodes: 3 })
  session.onEnd(() => cluster.stop())
  await cluster.startNodes(cluster.nodes)
  const { url } = cluster.node(0)
  const [input, exported, backup] = [
    join(cluster.folder, 'in'),
    join(cluster.folder, 'out'),
    join(cluster.folder, 'backup'),
  ]
  const line = (at: number): string =>
    `{"key":"user:${at}","value":{"name":"User ${at}","email":"user${at}@example.com","visits":${at % 1000}}}\n`
  writeFileSync(input, Array.from({ length: count }, (_, at) => line(at)).join(''))
  const results: Measured[] = []
  const pids = cluster.nodes.flatMap(({ pid }) => pid ?? [])
  const run = async (step: string, counter: string, ...words: string[]): Promise<void> => {
    const runtime = [
      '--disable-warning=ExperimentalWarning',
      `--import=data:text/javascript,${encodeURIComponent(REPORT_USAGE)}`,
    ]
    const cpuBefore = cpuSeconds(pids)
    const child = spawn(process.execPath, [...runtime, MAIN, ...words, '--url', url, '--json', '--quiet'], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    session.onEnd(() => void child.kill('SIGKILL'))
    const [output] = await Promise.all([text(child.stdout), once(child, 'close')])
    const [summary = '', usage = ''] = output.split('\n')
    const figures = (child.exitCode === 0 ? JSON.parse(summary) : {}) as Readonly<Record<string, number>>
    if (figures[counter] !== count) throw new Error(`${step} did not handle ${count} records: ${output}`)
    const { maxRSS, userCPUTime, systemCPUTime } = JSON.parse(usage) as NodeJS.ResourceUsage
    results.push({
      step,
      records: count,
      seconds: figures['seconds'] ?? 0,
      peakBytes: maxRSS * 1024,
      commandCpuSeconds: (userCPUTime + systemCPUTime) / 1e6,
      nodesCpuSeconds: cpuSeconds(pids) - cpuBefore,
    })
    printStatus(`${step} of ${whole(count)}: ${whole(figures['perSecond'] ?? 0)}/s`)
  }
  await run('import', 'created', 'import', input, '--bucket', 'users')
  await run('import again', 'unchanged', 'import', input, '--bucket', 'users')
  await run('export', 'keys', 'export', exported, '--bucket', 'users')
  await run('backup', 'keys', 'backup', backup)
  await cluster.http.call(url, 'DELETE', '/v1/buckets/users')
  await run('restore', 'created', 'restore', backup)
  await cluster.stop()
  return results
}
