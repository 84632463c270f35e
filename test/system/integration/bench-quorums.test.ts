// `quorate bench --quorums` on real nodes that require tokens.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { formatAuthFile, hashToken } from '../../../src/tools/cli/startup/auth-file.ts'
import type { PairResult, QuorumResult } from '../../../src/tools/cli/bench/quorum-load.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { type Ran, runCli, saying } from '../../tools/cli/fake-node.ts'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { IS_RELEASE } from '../../suites.ts'

const TEST_MS = 180_000
const SCOPES = { admin: 'admin', writer: 'write:*', reader: 'read:*' }
const SIZES = { one: 1, quorum: 2, all: 3 }

const resources = new AsyncDisposableStack()
let cluster: TestCluster

beforeAll(async () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-bench-'))
  resources.defer(() => rmSync(folder, { recursive: true, force: true }))
  const tokens = Object.entries(SCOPES).map(([name, scope]) => ({
    name,
    hash: hashToken(name),
    scopes: [scope],
    createdAt: null,
  }))
  writeFileSync(join(folder, 'tokens'), formatAuthFile(tokens), { mode: 0o600 })
  const args = ['--partitions', '16', ...SLOW_FAILURE_DETECTION, '--auth-file', join(folder, 'tokens')]
  cluster = resources.use(await startCluster({ args, token: 'admin', timeoutMs: TEST_MS }))
})
afterAll(() => resources.disposeAsync())

async function ask(method: string, path: string, json?: object): Promise<string> {
  const headers = { authorization: 'Bearer admin', 'content-type': 'application/json' }
  const response = await fetch(cluster.urls[0] + path, { method, headers, ...(json && { body: JSON.stringify(json) }) })
  expect(response.ok).toBe(true)
  return response.text()
}

function bench(...args: string[]): Promise<Ran> {
  const load = ['--duration', '500ms', '--concurrency', '4', '--keys', '4']
  return runCli(['bench', '--quorums', '--url', cluster.urls[0], ...load, ...args], {
    env: { QUORATE_TOKEN: 'writer' },
  })
}

function pairsIn({ stdout }: Ran): readonly PairResult[] {
  return (JSON.parse(stdout) as QuorumResult).quorums
}

if (IS_RELEASE)
  test('over slow links, reads are stale at R = W = 1 and never where the quorums overlap', async () => {
    await ask('PUT', '/v1/kv/notes/mine', { kept: true })
    await ask('PUT', '/v1/dev/links', { delayMs: 400 })
    onTestFinished(async () => {
      await ask('PUT', '/v1/dev/links', {})
    })
    const ran = await bench('--json', '--bucket', 'notes')
    expect(ran.status, ran.stderr).toBe(0)
    const pairs = pairsIn(ran)
    expect(pairs.filter(({ reads }) => reads >= 4)).toHaveLength(9)
    expect(pairs.find(({ r, w }) => r === 'one' && w === 'one')?.stale).toBeGreaterThan(0)
    expect(pairs.filter(({ r, w }) => SIZES[r] + SIZES[w] > 3).map(({ stale }) => stale)).toEqual([0, 0, 0, 0, 0, 0])
    await ask('PUT', '/v1/dev/links', {})
    expect(JSON.parse(await ask('GET', '/v1/kv/notes?r=all'))).toMatchObject({ keys: ['mine'] })
  })

test.for([
  ['single', { n: 1, mode: 'lww' }, 'each key has one replica'],
  ['ordered', { mode: 'atomic' }, 'uses a majority'],
] as const)('the bucket %s has no stale reads, and a warning says why', async ([bucket, settings, warning]) => {
  await ask('PUT', `/v1/buckets/${bucket}`, settings)
  const ran = await bench('--bucket', bucket, '--value-size', '0')
  expect(ran).toMatchObject({ status: 0, stderr: saying(warning) })
  expect(ran.stdout.match(/ 0 of [1-9]/g)).toHaveLength(9)
  expect(ran.stdout).not.toContain('can be stale')
})

test('a token that may not write ends the command before it measures', async () => {
  expect(await bench('--token', 'reader')).toEqual({ status: 1, stdout: '', stderr: saying('403') })
})

test('with a dead member, only the pairs that need all replicas fail', async () => {
  await cluster.kill(2)
  const ran = await bench('--json')
  expect(ran).toMatchObject({ status: 1, stderr: saying(/node-2.*quorum-not-met/s) })
  for (const { r, w, reads, failed } of pairsIn(ran)) {
    const needsAll = r === 'all' || w === 'all'
    expect([reads === 0, failed > 0], `${r}, ${w}`).toEqual([needsAll, needsAll])
  }
})
