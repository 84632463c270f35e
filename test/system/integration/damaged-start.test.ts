// The command line's way through the damage of a sole member that has a backup and a standby. The tests run in order.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { until } from '../../../scripts/harness/waiting.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { type Ran, runCli, saying } from '../../tools/cli/fake-node.ts'
import { configure, keyUrl, send } from './stored-values.ts'

const WITHIN = { timeout: 240_000 }
const REFUSED = { status: 1, stderr: saying(/source may have lost keys[^]*repair --accept-loss/) }

let cluster: TestCluster
let standby: TestCluster
let url: string
let runningMirror: Promise<Ran>

const cli = (...words: string[]): Promise<Ran> => runCli([...words, '--url', url])
const mirror = (...flags: string[]): Promise<Ran> =>
  runCli(['mirror', '--bucket', 'notes', '--from', url, '--to', standby.node(0).url, ...flags])
const backupFile = (): string => join(cluster.directory, 'nightly')
const earlierFile = (): string =>
  join(cluster.directory, readdirSync(cluster.directory).find((name) => name.startsWith('nightly.')) ?? '')

function valuesAt(origin: string): Promise<(string | number)[]> {
  return Promise.all(
    ['changed', 'added', 'kept'].map(async (key) => {
      const response = await fetch(keyUrl(origin, 'notes', key))
      const text = await response.text()
      return response.ok ? text : response.status
    }),
  )
}
const WHOLE = ['victim', 'victim', 'text']

beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, timeoutMs: WITHIN.timeout })
  standby = await startCluster({ nodes: 1, timeoutMs: WITHIN.timeout })
  url = cluster.node(0).url
  await configure(url, 'notes', { conflict: 'lww', changesSeconds: 3600 })
  await send('PUT', keyUrl(url, 'notes', 'changed'), 'old')
  for (const key of ['changed', 'added']) await send('PUT', keyUrl(url, 'notes', key), 'victim')
  await send('PUT', keyUrl(url, 'notes', 'kept'), 'text')
  await cli('backup', backupFile())
  await configure(standby.node(0).url, 'notes', { conflict: 'lww' })
  const stray = keyUrl(standby.node(0).url, 'notes', 'stray')
  await send('PUT', stray, 'text')
  await configure(standby.node(0).url, 'notes', { standby: true })
  runningMirror = mirror('--prune')
  // Pruning follows the copy, so the mirror is idle when its source stops.
  const isPruned = async (): Promise<boolean> => (await fetch(stray, { method: 'HEAD' })).status === 404
  await until('the mirror has pruned the standby', isPruned, WITHIN.timeout)
  await cluster.kill(0, 'SIGTERM')
  const log = join(cluster.node(0).dataDirectory, 'log-00000001')
  writeFileSync(log, readFileSync(log, 'latin1').replaceAll('victim', 'VICTIM'), 'latin1')
})
afterAll(() => Promise.all([cluster.stop(), standby.stop()]))

test('a sole member names its damage, starts with --accept-loss, and warns', async () => {
  const refusal = await cluster.restart(0).then(() => 'started', String)
  expect(refusal).toMatch(/(status|code|with) 1\b[^]*log-00000001: batches/)
  await cluster.restart(0, { args: [`--accept-loss=unknown,${/--accept-loss (\w+)/.exec(refusal)?.[1]}`] })
  expect(await valuesAt(url)).toEqual(['old', 404, 'text'])
  expect((await cli('cluster')).stderr).toMatch(/--overwrite[^]*repair --accept-loss/)
})

test('a new mirror and a running one exit, and leave the standby whole', async () => {
  const started = await mirror('--once', '--prune')
  expect(await valuesAt(standby.node(0).url)).toEqual(WHOLE)
  expect(started).toMatchObject(REFUSED)
  expect(await runningMirror).toMatchObject(REFUSED)
  expect(await valuesAt(standby.node(0).url)).toEqual(WHOLE)
})

test('a backup keeps the earlier file', async () => {
  const good = readFileSync(backupFile())
  expect(await cli('backup', backupFile())).toMatchObject({ status: 0, stderr: saying(/may lack keys[^]*is kept as/) })
  expect(readFileSync(earlierFile())).toEqual(good)
})

test('a restore warns of values that may be rolled back, and --overwrite replaces them', async () => {
  expect(await cli('restore', earlierFile())).toMatchObject({ status: 0, stderr: saying('older than the backup') })
  expect(await valuesAt(url)).toEqual(['old', 'victim', 'text'])
  expect(await cli('restore', earlierFile(), '--overwrite')).toMatchObject({ status: 0 })
  expect(await valuesAt(url)).toEqual(WHOLE)
})

test('accepting the loss ends the warnings, and lets a mirror run', async () => {
  expect(await cli('repair', '--accept-loss')).toMatchObject({ status: 0, stdout: saying('node-0') })
  expect(JSON.parse(await send('GET', `${url}/v1/cluster`))).toMatchObject({ warnings: [] })
  expect((await cli('backup', backupFile())).stderr).not.toContain('may lack')
  expect(await mirror('--once', '--prune')).toMatchObject({ status: 0 })
  expect(await valuesAt(standby.node(0).url)).toEqual(WHOLE)
})
