// The transfer benchmark: runs `quorate import`, `export`, `backup` and `restore` on three local nodes, once with some
// records and once with ten times as many, and compares the time and the peak memory of each command.

import { join } from 'node:path'
import { readArguments, wholeNumber } from '../command-line.ts'
import { runCommand, writeRecords } from '../harness/command.ts'
import { startCluster } from './parts/cluster.ts'
import { machineLine, markdown, printStatus, whole } from './parts/report.ts'
import { inSession, type Session } from './parts/session.ts'

const USAGE = 'npm run bench -- transfer [--records 10000]'
const { values: flags } = readArguments({ options: { records: { type: 'string', default: '10000' } } }, USAGE)
const few = wholeNumber('records', flags.records, 100, USAGE)
const many = 10 * few

interface Measured {
  readonly command: string
  readonly perSecond: number
  readonly peakBytes: number
}

await inSession(async (session) => {
  const small = await session.scoped((scope) => measure(scope, few))
  const large = await session.scoped((scope) => measure(scope, many))
  const rows = large.map(({ command, perSecond, peakBytes }, at) => [
    `\`${command}\``,
    whole(perSecond),
    `${whole((small[at]?.peakBytes ?? Number.NaN) / 1e6)} and ${whole(peakBytes / 1e6)} MB`,
  ])
  const head = [
    'Command',
    `Records a second, of ${whole(many)}`,
    `Peak memory, ${whole(few)} and ${whole(many)} records`,
  ]
  process.stdout.write(`${machineLine()}\n\n${markdown(head, rows)}\n`)
})

async function measure(session: Session, count: number): Promise<Measured[]> {
  const cluster = await startCluster(session, {})
  const file = (name: string): string => join(cluster.folder, name)
  const run = async (counter: string, command: string, ...words: string[]): Promise<Measured> => {
    printStatus(`${command} of ${whole(count)} records`)
    const { summary, peakBytes } = await runCommand(cluster.node(0), command, ...words)
    if (summary[counter] !== count)
      throw new Error(`${command} did not handle ${count} records: ${JSON.stringify(summary)}`)
    return { command, perSecond: count / (summary['seconds'] ?? Number.NaN), peakBytes }
  }
  writeRecords(file('in'), 0, count)
  const results = [
    await run('created', 'import', file('in'), '--bucket', 'users'),
    await run('keys', 'export', file('out'), '--bucket', 'users'),
    await run('keys', 'backup', file('backup')),
  ]
  await cluster.http.call(cluster.node(0).url, 'DELETE', '/v1/buckets/users')
  return [...results, await run('created', 'restore', file('backup'))]
}
