// Measures the time of `quorate backup` with a snapshot and with `--no-snapshot`, on an idle cluster and under writes.

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import type { Cluster } from '../../harness/cluster.ts'
import { runCommand } from '../../harness/command.ts'
import { kvPath } from '../../harness/http-client.ts'
import { scattered } from '../../harness/load/key-space.ts'
import { repeat, startLoad } from '../../harness/load/loop.ts'
import { median } from '../../harness/statistics.ts'
import { figure } from '../parts/figures.ts'
import { markdown, printStatus, verdict, whole } from '../parts/report.ts'
import { cellsOf, inTurns, type Report } from './turns.ts'

const CALLERS = 32
const RATIO_MAX = 1.2

export interface Dataset {
  readonly bucket: string
  readonly keys: number
  readonly valueBytes: number
  /** The overwrites a second, for the row under writes. */
  readonly rate: number
}

export async function measureBackups(cluster: Cluster, datasets: readonly Dataset[], rounds: number): Promise<Report> {
  const rows: string[][] = []
  const ratios: number[] = []
  for (const dataset of datasets) {
    const { bucket, keys, valueBytes, rate } = dataset
    const values = `${whole(keys)} values of ${whole(valueBytes)} bytes`
    printStatus(`writing ${values}`)
    await cluster.configure(bucket, { conflict: 'atomic' })
    await repeat(keys, CALLERS, (index) => write(cluster, dataset, index))
    for (const isIdle of [true, false]) {
      const load = isIdle ? 'Idle' : `${rate} writes a second`
      printStatus(`backups of ${values}: ${load}`)
      await using writers = startLoad(isIdle ? 0 : CALLERS, { ratePerSecond: rate }, ({ index }) =>
        write(cluster, dataset, scattered(index % keys, keys)),
      )
      const pairs = await inTurns(rounds, (usesSnapshot) => secondsOfBackup(cluster, dataset, usesSnapshot))
      await writers.stop()
      const ofRounds = pairs.map((pair) => pair.with / pair.without)
      rows.push([values, load, ...cellsOf(pairs, (seconds) => seconds), figure(ofRounds)])
      ratios.push(median(ofRounds))
    }
  }
  const head = ['Backup of', 'Load', '`--no-snapshot`, s', 'With a snapshot, s', 'Ratio']
  const isMet = ratios.every((ratio) => ratio <= RATIO_MAX)
  return { table: markdown(head, rows), remarks: [verdict(`Backups: the aim of ${RATIO_MAX} is`, isMet)] }
}

/** The value is random text, because a backup is compressed. */
function write(cluster: Cluster, { bucket, valueBytes }: Dataset, index: number): Promise<unknown> {
  const body = randomBytes(valueBytes).toString('base64').slice(0, valueBytes)
  return cluster.call(cluster.node(index % cluster.nodes.length), 'PUT', kvPath(bucket, `key-${index}`), { body })
}

async function secondsOfBackup(cluster: Cluster, { bucket, keys }: Dataset, usesSnapshot: boolean): Promise<number> {
  const flags = ['--bucket', bucket, usesSnapshot ? '--require-snapshot' : '--no-snapshot']
  const { summary, snapshotAt } = await runCommand(cluster.node(0), 'backup', join(cluster.folder, 'backup'), ...flags)
  const isAsAsked = summary['keys'] === keys && (snapshotAt !== null) === usesSnapshot
  if (!isAsAsked) throw new Error(`a backup with ${flags.join(' ')} of ${keys} keys gave ${JSON.stringify(summary)}`)
  return summary['seconds'] ?? Number.NaN
}
