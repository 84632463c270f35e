// Backups and exports of atomic buckets on real processes, while money moves between accounts and a holder dies.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Cluster, SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { jsonBody } from '../../../scripts/harness/http-client.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { runCli, saying } from '../../tools/cli/fake-node.ts'
import { runPiped } from '../../tools/transfer/piped.ts'
import { servedNode } from '../../tools/transfer/served-node.ts'

/** More than two pages, so that a stalled reader leaves one that was not fetched ahead. */
const ACCOUNTS = 2500
const BALANCE = 100
const WITHIN = { timeout: 180_000 }

let cluster: Cluster
let url: string
beforeAll(async () => {
  cluster = await Cluster.start({ nodes: 3, args: ['--partitions', '8', ...SLOW_FAILURE_DETECTION] })
  url = cluster.node(0).url
  await cluster.configure('bank', { conflict: 'atomic' })
  const stdin = Array.from({ length: ACCOUNTS }, (_, at) => `{"key":"a${at}","value":${BALANCE}}\n`).join('')
  const imported = await runCli(['import', '-', '--bucket', 'bank', '--url', url, '--retry-for', '2m'], { stdin })
  if (imported.status !== 0) throw new Error(imported.stderr)
  await cluster.call(cluster.node(0), 'PUT', '/v1/kv/albums/k', { body: 'not atomic' })
})
afterAll(() => cluster.stop())

/** Moves money from one account to many, so that the writes reach every page. Returns whether it was acknowledged. */
async function transfer(round: number): Promise<boolean> {
  const ops = Array.from({ length: 21 }, (_, at) => ({
    op: 'increment',
    key: `a${(round * 21 + at) % ACCOUNTS}`,
    by: at === 0 ? -20 : 1,
  }))
  const answer = await cluster.http.call(url, 'POST', '/v1/transactions/bank?timeout=15s', jsonBody({ ops }))
  return answer.status === 200
}

function balancesIn(lines: Buffer): number[] {
  const records = String(lines)
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as { key?: string; text?: string })
  return records.filter(({ key }) => /^a\d+$/.test(key ?? '')).map(({ text }) => Number(text))
}

function expectTotal(lines: Buffer): void {
  const balances = balancesIn(lines)
  expect([balances.length, balances.reduce((sum, one) => sum + one)]).toEqual([ACCOUNTS, ACCOUNTS * BALANCE])
}

async function untilNoSnapshotIsOpen(): Promise<void> {
  for (const node of cluster.serving) {
    const isFree = async () =>
      (await cluster.json<{ snapshots: { open: number } }>(node, '/v1/stats')).snapshots.open === 0
    // An unused snapshot would last for a minute.
    await until(`${node.name} holds no snapshot`, isFree)
  }
}

test('a backup during transfers restores to the right total', async () => {
  let acknowledged = 0
  let isOver = false
  const load = (async (): Promise<void> => {
    for (let round = 0; !isOver; round++) if (await transfer(round)) acknowledged++
  })()
  await until('money is moving', () => acknowledged > 2, WITHIN.timeout)
  const file = join(cluster.folder, 'backup')
  const saved = await runCli(['backup', file, '--url', url, '--require-snapshot', '--json', '-q'])
  isOver = true
  await load
  expect(saved).toMatchObject({ status: 0, stdout: saying('"snapshot":true') })
  expectTotal(gunzipSync(readFileSync(file)))
  await untilNoSnapshotIsOpen()

  const target = await servedNode()
  const restored = await runCli(['restore', file, '--url', target.url, '--retry-for', '2m'])
  expect(restored).toMatchObject({ status: 0, stdout: saying('1 atomic bucket from a snapshot') })
  expectTotal(Buffer.from((await runCli(['export', '--bucket', 'bank', '--url', target.url])).stdout))
})

test('an export shows nothing that was written while its reader stalled', async () => {
  const args = ['export', '--bucket', 'bank', '--url', url, '--require-snapshot']
  const before = await runPiped(args)
  const stalled = await runPiped(args, async () => {
    for (const round of [200, 201, 202]) expect(await transfer(round)).toBe(true)
  })
  expect([before.status, stalled.status]).toEqual([0, 0])
  expect(balancesIn(stalled.stdout)).toEqual(balancesIn(before.stdout))
  expect(balancesIn((await runPiped(args)).stdout)).not.toEqual(balancesIn(before.stdout))
})

test('a pipe outlives a holder with live data, and the next backup takes a snapshot without it', async () => {
  const file = join(cluster.folder, 'without-a-member')
  // Not every member need be a holder, but of two that restart, one is.
  const piped = await runPiped(
    ['export', '--bucket', 'bank', '--url', url, '--json', '--retry-for', '2m'],
    async () => {
      await cluster.node(1).restart()
      await cluster.whole(WITHIN.timeout)
      await cluster.node(2).kill()
    },
  )
  expect(piped).toMatchObject({ status: 4, stderr: saying('continues with live data') })
  expectTotal(piped.stdout)
  expect(String(piped.stdout).match(/"snapshot":false/g)).toHaveLength(1)

  const saved = await runCli(['backup', file, '--url', url, '--require-snapshot', '--retry-for', '2m'])
  expect(saved).toMatchObject({ status: 0, stdout: saying('from a snapshot') })
  expectTotal(gunzipSync(readFileSync(file)))
})
