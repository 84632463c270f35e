// `quorate repair --compact` on real files. The tests run in order.

import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { type Ran, runCli, saying } from '../../tools/cli/fake-node.ts'
import { configure, keyUrl, send } from './stored-values.ts'

let cluster: TestCluster

const compact = (...flags: string[]): Promise<Ran> =>
  runCli(['repair', '--compact', '--url', cluster.node(0).url, ...flags])

function filesWith(text: string): string[] {
  const entries = readdirSync(cluster.directory, { recursive: true, withFileTypes: true })
  const paths = entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name))
  return paths.filter((path) => readFileSync(path).includes(text))
}

beforeAll(async () => {
  cluster = await startCluster({ nodes: 2, args: SLOW_FAILURE_DETECTION })
})
afterAll(() => cluster.stop())

test('deleted and overwritten values leave the files, and live ones stay', async () => {
  const { url } = cluster.node(0)
  await configure(url, 'notes', { conflict: 'lww' })
  await send('PUT', keyUrl(url, 'notes', 'deleted'), 'old secret'.repeat(10_000))
  await send('PUT', keyUrl(url, 'notes', 'changed'), 'old secret')
  await send('PUT', keyUrl(url, 'notes', 'changed'), 'new text')
  await send('DELETE', keyUrl(url, 'notes', 'deleted'))
  expect(filesWith('old secret')).not.toEqual([])
  expect(await compact()).toMatchObject({ status: 0, stdout: saying(/node-0 +compacted[^]*node-1 +compacted/) })
  expect(filesWith('old secret')).toEqual([])
  expect(filesWith('new text')).toHaveLength(2)
})

test('copies that the node does not own are named and kept', async () => {
  const inData = (name: string): string => join(cluster.node(1).dataDirectory, name)
  const copies = ['log-00000001.bak', 'quarantine-log-00000001', 'set-aside-notes-01234567.jsonl']
  for (const name of [...copies, 'notes.txt']) writeFileSync(inData(name), 'old secret')
  cpSync(inData('notes.txt'), inData('p2.left/log-00000001'))
  const { status, stderr } = await compact()
  expect(status).toBe(1)
  for (const name of [...copies, 'p2.left']) {
    expect(stderr).toContain(name)
    rmSync(inData(name), { recursive: true })
  }
  expect(await compact()).toMatchObject({ status: 0, stderr: saying('warning: node-1 has not checked notes.txt') })
})

test.each(['dryRun=true', 'prefix=a', 'id=nonsense'])('the route refuses ?%s', async (query) => {
  const response = await fetch(`${cluster.node(0).url}/v1/repair/compact?${query}`, { method: 'POST' })
  expect(await response.json()).toMatchObject({ code: 'bad-query' })
})

test('a member that is down fails the command, also with --json', async () => {
  await cluster.kill(1, 'SIGKILL')
  const { status, stdout, stderr } = await compact('--json')
  expect(status).toBe(1)
  expect(stderr).toContain('node-1 is down')
  expect(JSON.parse(stdout)).toMatchObject({ erased: false, members: [{ state: 'compacted' }, { state: 'skipped' }] })
})
