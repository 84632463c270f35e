// What the ageing scenario measures of a node, and how much of it may grow while the live data stays the same.

import { readdirSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import type { Cluster } from '../../harness/cluster.ts'
import { kvPath } from '../../harness/http-client.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { openDescriptors, residentBytes } from '../../harness/proc.ts'
import type { Verdict } from '../verdict.ts'
import { LASTING_KEY } from './activities.ts'

/**
 * Runs in each node. It is text, because a node that preloads a TypeScript file does not start from the bundle. Another
 * thread frees the buffers of the first collection, and the second waits for that.
 */
const COLLECTOR = `
  process.on('message', (message) => {
    if (message !== 'collect') return
    gc()
    gc()
    process.send(process.memoryUsage())
  })`

/** The Node.js flags that `sampleOf` needs. */
export const COLLECTOR_FLAGS: readonly string[] = [
  '--expose-gc',
  '--import',
  `data:text/javascript,${encodeURIComponent(COLLECTOR)}`,
]

export interface Sample {
  /** Resident memory before the collection, as an operator sees it. */
  readonly residentBytes: number
  /** The part of that which is not data. */
  readonly overheadBytes: number
  /** Memory in and outside the heap after a collection. */
  readonly heapBytes: number
  readonly externalBytes: number
  readonly records: number
  readonly files: number
  readonly diskBytes: number
  readonly descriptors: number
  readonly contextBytes: number
  readonly series: number
}

export interface IdleSample extends Sample {
  /** What the node's links carry in a minute without clients. */
  readonly idleBytes: number
}

export async function sampleOf(cluster: Cluster, node: NodeProcess): Promise<Sample> {
  const pid = node.pid as number
  const resident = residentBytes(pid)
  const { heapUsed, external } = (await node.ask('collect')) as NodeJS.MemoryUsage
  const metrics = (await cluster.call(node, 'GET', '/metrics')).body.toString().split('\n')
  const { headers } = await cluster.http.call(node.url, 'GET', kvPath(LASTING_KEY.bucket, LASTING_KEY.key))
  return {
    residentBytes: resident,
    overheadBytes: resident - (await cluster.metric(node, 'quorate_storage_memory_data_bytes')),
    heapBytes: heapUsed,
    externalBytes: external,
    records: await cluster.metric(node, 'quorate_storage_keys'),
    files: readdirSync(node.plan.dir, { recursive: true }).length,
    diskBytes: await cluster.metric(node, 'quorate_storage_disk_used_bytes'),
    descriptors: openDescriptors(pid),
    contextBytes: headers['quorate-context']?.length ?? NaN,
    series: metrics.filter((line) => /^\w/.test(line)).length,
  }
}

const IDLE_WINDOWS = 3

/** Waits for `idleMs`. The quietest part of that time counts, because the last keys are still being purged at first. */
export async function idleSampleOf(cluster: Cluster, node: NodeProcess, idleMs: number): Promise<IdleSample> {
  const linkBytes = (): Promise<number> => cluster.metric(node, 'quorate_link_bytes_total')
  let idleBytes = Infinity
  for (let window = 0; window < IDLE_WINDOWS; window++) {
    const startedAt = performance.now()
    const before = await linkBytes()
    await delay(idleMs / IDLE_WINDOWS)
    const bytes = (await linkBytes()) - before
    idleBytes = Math.min(idleBytes, Math.round((bytes * 60_000) / (performance.now() - startedAt)))
  }
  return { ...(await sampleOf(cluster, node)), idleBytes }
}

export function megabytes(bytes: number): string {
  return `${(bytes / 1e6).toFixed(1)} MB`
}

export function describe(sample: Sample): string {
  return [
    `resident ${megabytes(sample.residentBytes)}`,
    `heap ${megabytes(sample.heapBytes)}`,
    `outside it ${megabytes(sample.externalBytes)}`,
    `${sample.records} records`,
    `${sample.files} files of ${megabytes(sample.diskBytes)}`,
    `${sample.descriptors} descriptors`,
    `context of ${sample.contextBytes} bytes`,
    `${sample.series} series`,
  ].join(', ')
}

interface Measure {
  readonly name: string
  readonly of: (sample: IdleSample) => number
  readonly growthMax: (before: number) => number
  readonly format?: (value: number) => string
  /** Whether it depends on background work having finished, which the short form does not wait for. */
  readonly needsRest?: boolean
}

const MEASURES: readonly Measure[] = [
  {
    name: 'memory after a collection',
    of: ({ heapBytes, externalBytes }) => heapBytes + externalBytes,
    growthMax: () => 10e6,
    format: megabytes,
  },
  { name: 'records', of: ({ records }) => records, growthMax: (before) => before / 2, needsRest: true },
  { name: 'files', of: ({ files }) => files, growthMax: (before) => 16 + before / 2 },
  // The WAL grows and shrinks by this much between checkpoints.
  { name: 'disk space', of: ({ diskBytes }) => diskBytes, growthMax: () => 32 << 20, format: megabytes },
  { name: 'descriptors', of: ({ descriptors }) => descriptors, growthMax: () => 16 },
  {
    name: 'bytes of an idle minute',
    of: ({ idleBytes }) => idleBytes,
    growthMax: (before) => before / 2,
    needsRest: true,
  },
  // A context may name each actor that is not retired yet, and three members retire theirs at 28.
  { name: 'bytes of a context', of: ({ contextBytes }) => contextBytes, growthMax: (before) => 512 - before },
  // Some series appear only with the first event of their kind.
  { name: 'metric series', of: ({ series }) => series, growthMax: (before) => before / 20 },
]

export function checkGrowth(
  node: string,
  first: IdleSample,
  last: IdleSample,
  { verdict, short }: { readonly verdict: Verdict; readonly short: boolean },
): void {
  for (const { name, of, growthMax, format = String, needsRest } of MEASURES) {
    const growth = of(last) - of(first)
    const limit = Math.ceil(growthMax(of(first)))
    const change = `grew by ${format(growth)} to ${format(of(last))} over the second half (limit ${format(limit)})`
    verdict.metrics[`${node}, ${name}`] = change
    if (!(short && needsRest)) verdict.hold(growth <= limit, `${name} of ${node} ${change}`)
  }
}
