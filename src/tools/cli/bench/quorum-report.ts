// What `quorate bench --quorums` prints: its table, and warnings about setups in which the results mean less.

import { type CommandIo, print, warn } from '../terminal/command-io.ts'
import type { Coordinators } from './coordinators.ts'
import { type Cell, printTable } from '../terminal/display.ts'
import type { Latencies } from './load-stats.ts'
import type { NamedLevel, PairResult } from './quorum-load.ts'

/** The effective N: the bucket's `n`, or the number of members if that is lower. */
export function replicasOf({ nodes, unreached, bucketSettings }: Coordinators): number {
  return Math.min(bucketSettings.n, nodes.length + unreached.length)
}

export function warnOfSetup(io: CommandIo, found: Coordinators): void {
  const { nodes, unreached, bucketSettings } = found
  if (unreached.length > 0)
    warn(
      io,
      `no requests go through ${unreached.join(', ')}; if a member is up, add an address that reaches it to --url`,
    )
  if (replicasOf(found) === 1) warn(io, 'each key has one replica, so one, quorum and all are the same')
  else if (nodes.length === 1) warn(io, 'reads go through the same address as their writes, which hides stale reads')
  if (bucketSettings.conflict === 'atomic')
    warn(io, 'an atomic bucket uses a majority whatever R and W are; choose a siblings or lww bucket with --bucket')
  if (bucketSettings.eviction) warn(io, 'this bucket is a cache, so an evicted value counts as stale')
}

export interface QuorumRow extends PairResult {
  /** Whether a read can miss an acknowledged write, whatever this run has seen. */
  readonly canBeStale: boolean
}

export function rowOf(pair: PairResult, found: Coordinators): QuorumRow {
  const isAtomic = found.bucketSettings.conflict === 'atomic'
  return { ...pair, canBeStale: !isAtomic && !overlaps(pair, replicasOf(found)) }
}

function overlaps({ r, w }: PairResult, n: number): boolean {
  const sizes: Record<NamedLevel, number> = { one: 1, quorum: Math.floor(n / 2) + 1, all: n }
  return sizes[r] + sizes[w] > n
}

export async function printQuorums(io: CommandIo, quorums: readonly QuorumRow[], n: number): Promise<void> {
  const rows = quorums.map((pair) => [
    pair.r,
    pair.w,
    overlaps(pair, n),
    ...percentiles(pair.readLatencyMs),
    ...percentiles(pair.writeLatencyMs),
    staleCell(pair),
    pair.failed,
  ])
  const head = ['R', 'W', 'R+W>N', 'read p50', 'read p99', 'write p50', 'write p99', 'stale reads', 'failed']
  await printTable(io, head, rows, 2)
  for (const line of conclusions(quorums)) await print(io, `${line}\n`)
}

/**
 * The lines below the table. A healthy cluster replicates faster than a client can read, so they warn that a count of 0
 * stale reads is no guarantee.
 */
function conclusions(quorums: readonly QuorumRow[]): string[] {
  const list = (rows: readonly QuorumRow[]): string => rows.map(({ r, w }) => `${r}/${w}`).join(', ') || 'none'
  const exposed = quorums.filter(({ canBeStale }) => canBeStale)
  if (exposed.length === 0) return []
  const lines = [
    `R/W that can be stale, because R + W <= N: ${list(exposed)}`,
    `R/W that were stale in this run: ${list(quorums.filter(({ stale }) => stale > 0))}`,
  ]
  if (exposed.some(({ stale }) => stale === 0))
    lines.push('With R + W <= N, a count of 0 is no guarantee: reads go stale once a replica lags or is cut off.')
  return lines
}

function percentiles(ms: Latencies | null): Cell[] {
  return [ms?.p50.toFixed(2), ms?.p99.toFixed(2)]
}

function staleCell({ stale, reads }: PairResult): Cell {
  if (reads === 0) return null
  const text = `${stale} of ${reads}`
  return stale === 0 ? text : { text, style: 'yellow' }
}
