// Measures the planner's costs of a backup and a restore: the elapsed time and the command's CPU time, for each key
// and each byte. They are fitted to two value sizes, after subtracting what a run with a single key costs.

import { hash } from 'node:crypto'
import { mkdtempDisposableSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Cluster } from '../../harness/cluster.ts'
import { runCommand } from '../../harness/command.ts'
import { median } from '../../harness/statistics.ts'
import { rewrite } from '../parts/manual.ts'
import { printStatus, whole } from '../parts/report.ts'
import { inRounds } from '../parts/rounds.ts'
import { publishPlans } from '../requests/publish.ts'
import { costOf, type Total } from '../sizing/costs.ts'
import { deleteBucket, untilOnDisk } from './buckets.ts'

const COSTS = 'src/tools/capacity/transfer-times.ts'
const BUCKET = 'costs'
const BYTES = { key: 11, value: 100, largeValue: 4096 }

/** Microseconds. */
type Used = Readonly<Record<'command' | 'elapsed', number>>

interface Sample extends Omit<Total, 'total'> {
  readonly rounds: readonly { readonly backup: Used; readonly restore: Used }[]
}

/** Returns the rows of `TRANSFER_COSTS` as source text. There are a quarter as many large records as small ones. */
export async function measureCosts(cluster: Cluster, records: number, rounds: number): Promise<string> {
  // The first sync of a new cluster is no part of any cost.
  await cluster.quiet(300_000)
  let rows = ''
  for (const conflict of ['siblings', 'atomic']) {
    const small = await sample(cluster, conflict, records, BYTES.value, rounds)
    const large = await sample(cluster, conflict, Math.ceil(records / 4), BYTES.largeValue, rounds)
    const single = await sample(cluster, conflict, 1, BYTES.value, rounds)
    for (const command of ['backup', 'restore'] as const) {
      const fitted = (side: keyof Used): string => {
        const micros = (one: Sample): number => median(one.rounds.map((round) => round[command][side]))
        const totalOf = (one: Sample): Total => ({ ...one, total: micros(one) - micros(single) })
        const { each, perByte } = costOf(totalOf(small), totalOf(large))
        return `${side}: { each: ${rounded(each)}, perByte: ${rounded(perByte)} }`
      }
      rows += `  '${command}-${conflict}': { ${fitted('command')}, ${fitted('elapsed')} },\n`
    }
  }
  return rows
}

export function publishCosts(rows: string): void {
  rewrite(COSTS, (source) => source.replace(/(?:^ {2}'.*\n)+/m, rows))
  publishPlans()
}

function rounded(cost: number): number {
  return Number(Math.max(0, cost).toPrecision(2))
}

/** Begins and ends with an empty cluster. Large values are on disk where the mode allows it. */
async function sample(
  cluster: Cluster,
  conflict: string,
  records: number,
  valueBytes: number,
  rounds: number,
): Promise<Sample> {
  using folder = mkdtempDisposableSync(join(cluster.folder, 'costs-'))
  const isOnDisk = conflict !== 'atomic' && valueBytes === BYTES.largeValue
  const run = async (command: string, ...words: string[]): Promise<Used> => {
    printStatus(`${command} of ${whole(records)} ${conflict} records of ${valueBytes} bytes`)
    const startedAt = performance.now()
    const { summary, cpuMicros } = await runCommand(cluster.node(0), command, ...words)
    const elapsed = 1000 * (performance.now() - startedAt)
    if (summary[command === 'backup' ? 'keys' : 'stored'] !== records)
      throw new Error(`${command} did not handle ${records} records: ${JSON.stringify(summary)}`)
    if (isOnDisk) await untilOnDisk(cluster, records * valueBytes)
    return { command: cpuMicros, elapsed }
  }
  const input = join(folder.path, 'input')
  const file = join(folder.path, 'backup')
  writeFileSync(input, Array.from({ length: records }, (_, at) => lineOf(at, valueBytes)).join(''))
  await cluster.configure(BUCKET, { conflict, ...(isOnDisk && { values: 'disk' }) })
  await run('import', input, '--bucket', BUCKET)
  const round = async (): Promise<Sample['rounds'][number]> => {
    // A short backup would otherwise share the cores with the work that the writes before it have left.
    await cluster.quiet()
    // A backup that replaces a file also reads both files, to compare their keys.
    rmSync(file, { force: true })
    const backup = await run('backup', file)
    await deleteBucket(cluster, BUCKET)
    return { backup, restore: await run('restore', file) }
  }
  // The import and this round warm the nodes up. The command is a new process each time, as it is for its users.
  await round()
  const results = await inRounds(rounds, round)
  await deleteBucket(cluster, BUCKET)
  return { records, bytes: records * (BYTES.key + valueBytes), rounds: results }
}

/** Like most JSON, the value has quotes to escape, and compresses to about a third. */
function lineOf(at: number, valueBytes: number): string {
  let text = ''
  while (text.length < valueBytes)
    text += `{"name":"User ${at}","active":true,"session":"${hash('sha1', `${at} ${text.length}`)}"},`
  return `${JSON.stringify({ key: String(at).padStart(BYTES.key, '0'), text: text.slice(0, valueBytes) })}\n`
}
