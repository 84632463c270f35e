// The benchmark of a delete by prefix, on three durable nodes: its CPU time beside that of listing the same keys and
// deleting them in batches.

import { readArguments, wholeNumber } from '../support/command-line.ts'
import type { Cluster } from '../harness/cluster.ts'
import { jsonBody } from '../harness/http-client.ts'
import { threadCpuSeconds } from '../harness/proc.ts'
import { startCluster } from './parts/cluster.ts'
import { figure } from './parts/figures.ts'
import { publishWithCaption, WRITE } from './parts/manual.ts'
import { machineLine, markdown, printStatus } from './parts/report.ts'
import { inRounds, roundsOf } from './parts/rounds.ts'
import { inSession } from './parts/session.ts'

const USAGE = 'npm run bench -- prefix [--keys 10000] [--rounds 5] [--write]'
const options = {
  keys: { type: 'string', default: '10000' },
  rounds: { type: 'string', default: '5' },
  write: WRITE,
} as const
const { values: flags } = readArguments({ options }, USAGE)
const rounds = roundsOf(flags, USAGE)
const keys = wholeNumber('keys', flags.keys, 1000, USAGE)

/** Each is also the name of its bucket. */
const MODES = ['siblings', 'atomic']
const PAGE_KEYS = 1000

interface Page {
  readonly deleted: number
  readonly cursor: string | null
}

await inSession(async (session) => {
  const cluster = await startCluster(session, {})
  const rows: string[][] = []
  for (const mode of MODES) {
    printStatus(mode)
    await cluster.configure(mode, { conflict: mode })
    // This round only warms the nodes up.
    await round(cluster, mode)
    const costs = await inRounds(rounds, () => round(cluster, mode))
    rows.push([
      `\`${mode}\``,
      figure(costs.map(({ byPrefix }) => byPrefix)),
      figure(costs.map(({ inBatches }) => inBatches)),
      figure(costs.map(({ byPrefix, inBatches }) => byPrefix / inBatches)),
    ])
  }
  const table = markdown(['Bucket', 'Delete by prefix, CPU µs per key', 'List and delete in batches', 'Ratio'], rows)
  process.stdout.write(`${machineLine()}\n\n${table}\n`)
  if (flags.write) publishWithCaption('prefix', table)
})

/** The two ways take turns page by page, each on its own prefix, so background work weighs on both alike. */
async function round(cluster: Cluster, bucket: string): Promise<Record<'byPrefix' | 'inBatches', number>> {
  const start = { cursor: '' as string | null, deleted: 0, seconds: 0 }
  const byPrefix = { ...start, prefix: 'a:', deletePage: deleteByPrefix }
  const inBatches = { ...start, prefix: 'b:', deletePage: listAndDelete }
  const ways = [byPrefix, inBatches]
  await cluster.call(cluster.node(0), 'POST', `/v1/buckets/${bucket}/clear`)
  for (let first = 0; first < keys; first += PAGE_KEYS) {
    for (const { prefix } of ways) {
      const names = Array.from({ length: Math.min(PAGE_KEYS, keys - first) }, (_, at) => prefix + (first + at))
      await runBatch(cluster, names, { op: 'put', bucket, text: 'x'.repeat(100) })
    }
  }
  while (ways.some(({ cursor }) => cursor !== null)) {
    for (const way of ways.filter(({ cursor }) => cursor !== null)) {
      const before = threadCpuSeconds(cluster.pids)
      const page = await way.deletePage(cluster, bucket, `prefix=${way.prefix}&cursor=${way.cursor}`)
      way.seconds += threadCpuSeconds(cluster.pids) - before
      way.deleted += page.deleted
      way.cursor = page.cursor
    }
    ways.reverse()
  }
  for (const { deleted } of ways) if (deleted !== keys) throw new Error(`${deleted} of ${keys} keys were deleted`)
  return { byPrefix: (1e6 * byPrefix.seconds) / keys, inBatches: (1e6 * inBatches.seconds) / keys }
}

async function deleteByPrefix(cluster: Cluster, bucket: string, query: string): Promise<Page> {
  const { body } = await cluster.call(cluster.node(0), 'DELETE', `/v1/kv/${bucket}?${query}`)
  return JSON.parse(body.toString()) as Page
}

async function listAndDelete(cluster: Cluster, bucket: string, query: string): Promise<Page> {
  const path = `/v1/kv/${bucket}?limit=${PAGE_KEYS}&${query}`
  const page = await cluster.json<{ keys: string[]; cursor: string | null }>(cluster.node(0), path)
  if (page.keys.length > 0) await runBatch(cluster, page.keys, { op: 'delete', bucket })
  return { deleted: page.keys.length, cursor: page.cursor }
}

async function runBatch(cluster: Cluster, names: readonly string[], operation: object): Promise<void> {
  const ops = names.map((key) => ({ ...operation, key }))
  const { body } = await cluster.call(cluster.node(0), 'POST', '/v1/batch', jsonBody({ ops }))
  const { results } = JSON.parse(body.toString()) as { results: { status: number }[] }
  const failed = results.find(({ status }) => status >= 300)
  if (failed) throw new Error(`an operation of a batch failed: ${JSON.stringify(failed)}`)
}
