// Follows the procedures of docs/operations/failures.md that need several members, with buckets that have one copy of each
// key. `damaged-start.test.ts` and `lost-values.test.ts` follow those of a sole member. The tests run in order.

import { cpSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Cluster } from '../../../scripts/harness/cluster.ts'
import type { NodeProcess } from '../../../scripts/harness/node-process.ts'
import { type Ran, runCli, saying } from '../../tools/cli/fake-node.ts'
import { advisedRestoreFlags, Bystander } from './bystander.ts'
import { keyUrl, send } from './stored-values.ts'

const POLL = { interval: 200 }
const args = ['--partitions', '8']
const BUCKETS = { single: { n: 1 }, 'single-atomic': { n: 1, conflict: 'atomic' }, triple: { n: 3, w: 'all' } }
const HEALTHY = { change: null, warnings: [saying('only one copy of each key (n=1)')] }

let cluster: Cluster
let bystander: Bystander
let backup: string
/** Each key that must survive, as `bucket/key=value`. */
const expected: string[] = []

const cli = (line: string, { url } = cluster.node(0)): Promise<Ran> => runCli([...line.split(' '), '--url', url])

async function succeed(line: string, node?: NodeProcess): Promise<string> {
  const { status, stdout, stderr } = await cli(line, node)
  expect(status, `${line}: ${stderr}`).toBe(0)
  return stdout
}

const backUp = (): Promise<void> => bystander.deleteAfter(() => succeed(`backup ${backup}`))

/** Writes enough keys for every member to get some of each bucket. */
async function write(prefix: string, buckets = Object.keys(BUCKETS)): Promise<void> {
  for (const bucket of buckets) {
    const keys = Array.from({ length: 16 }, (_, at) => `${prefix}-${at}`)
    await Promise.all(keys.map((key) => send('PUT', keyUrl(cluster.node(0).url, bucket, key), key)))
    expected.push(...keys.map((key) => `${bucket}/${key}=${key}`))
  }
}

async function stored(node = cluster.node(0)): Promise<string[]> {
  const found: string[] = []
  for (const bucket of Object.keys(BUCKETS)) {
    const lines = (await succeed(`export --bucket ${bucket}`, node)).split('\n').filter((line) => line !== '')
    const records = lines.map((line) => JSON.parse(line) as { key: string; text: string })
    found.push(...records.map(({ key, text }) => `${bucket}/${key}=${text}`))
  }
  return found.sort()
}

async function expectRecovered(): Promise<void> {
  await cluster.quiet()
  for (const node of cluster.nodes) await expect.poll(() => cluster.members(node), POLL).toMatchObject(HEALTHY)
  expect(await stored()).toEqual(expected.toSorted())
  await bystander.expectUnharmed()
}

/** Waits for the warning of a loss, and does what it says. */
async function restoreAndAccept(...files: string[]): Promise<void> {
  await succeed('cluster --wait')
  const advice = /restore .*backup.* quorate repair --accept-loss/i
  await expect.poll(async () => (await cli('cluster')).stderr, POLL).toMatch(advice)
  expect((await stored()).length).toBeLessThan(expected.length)
  const flags = advisedRestoreFlags((await cli('cluster')).stderr)
  for (const file of files) await succeed(['restore', file, ...flags].join(' '))
  await succeed('repair --accept-loss')
}

/** Starts a node that must exit, and returns its last words. */
async function refusalOf(node: NodeProcess, ...flags: string[]): Promise<string> {
  node.start(...flags)
  expect(await node.exited).toMatchObject({ code: 1 })
  return node.logTail(3)
}

/** Copies the node's directory, lets it take `later` writes, and then stops it and puts the copy back. */
async function rollBack(node: NodeProcess, later: () => Promise<void>): Promise<void> {
  const copy = join(cluster.folder, 'copy')
  await node.terminate()
  cpSync(node.plan.dir, copy, { recursive: true })
  await node.restart()
  await cluster.quiet()
  await later()
  await node.terminate()
  node.wipe()
  renameSync(copy, node.plan.dir)
}

beforeAll(async () => {
  cluster = await Cluster.start({ nodes: 3, args })
  backup = join(cluster.folder, 'nightly')
  await cluster.whole()
  for (const [bucket, settings] of Object.entries(BUCKETS)) await cluster.configure(bucket, settings)
  for (const prefix of ['first', 'victim', 'last']) await write(prefix)
  bystander = await Bystander.begin(() => cluster.node(0).url)
  await backUp()
})
afterAll(async () => {
  await bystander?.stop()
  await cluster?.stop()
})

test('a member with damaged files keeps its intact records, and the backup has the others', async () => {
  const node = cluster.node(1)
  await write('intact')
  await node.terminate()
  for (const name of readdirSync(node.plan.dir).filter((one) => one.startsWith('log-'))) {
    const file = join(node.plan.dir, name)
    writeFileSync(file, readFileSync(file, 'latin1').replaceAll('victim', 'VICTIM'), 'latin1')
  }
  await node.restart()
  await restoreAndAccept(backup)
  await expectRecovered()
})

test('a lost disk is rebuilt from the other replicas and the backup', async () => {
  await backUp()
  await write('replicated', ['triple'])
  await cluster.node(1).restart({ isWiped: true })
  await restoreAndAccept(backup)
  await expectRecovered()
})

test('an old copy is moved aside, and the keys that only it has are restored from it', async () => {
  const node = cluster.node(2)
  await write('in-no-backup')
  await rollBack(node, () => write('after-the-copy', ['triple']))
  expect(await refusalOf(node)).toMatch(
    /empty none.*move it aside.*empty directory.*another --cluster.*backup FILE --r 1/,
  )
  const aside = join(cluster.folder, 'aside')
  renameSync(node.plan.dir, aside)
  await node.restart()

  const reader = await cluster.another(node.name, aside)
  await cluster.startNodes([reader], '--cluster', 'salvage')
  const salvaged = await cli(`backup ${aside}.backup --r 1 --bucket single --bucket single-atomic`, reader)
  expect(salvaged).toMatchObject({ status: 4, stderr: saying('may be missing') })
  await reader.kill()
  await restoreAndAccept(`${aside}.backup`)
  await expectRecovered()
})

test('a true directory that is refused because its copy has run is pardoned, and keeps its keys', async () => {
  const node = cluster.node(2)
  const idIn = (refusal: string): string => /--pardon (?!force)(\w+)/.exec(refusal)?.[1] ?? ''
  await rollBack(node, () => write('on-the-copy', ['triple']))
  const second = await refusalOf(node, '--pardon', idIn(await refusalOf(node)))
  await cluster.startNodes([node], '--pardon', `force:${idIn(second)}`)
  await expectRecovered()
})

test('the survivor of a lost majority and the backup make a whole cluster again', async () => {
  await backUp()
  await write('on-the-survivor', ['triple'])
  await Promise.all([1, 2].map((index) => cluster.node(index).kill()))
  cluster.nodes = [cluster.node(0)]
  expect(await cli(`backup ${backup}.rescue --r 1`)).toMatchObject({ status: 4 })
  expect((await cli('cluster remove node-1 node-2')).stderr).toContain('--force')
  await succeed('cluster remove node-1 node-2 --force --wait')
  await Promise.all([cluster.join(), cluster.join()])
  await restoreAndAccept(backup)
  await expectRecovered()
})

test('if no member survives, a new cluster gets every key from the backup', async () => {
  await succeed(`backup ${backup}`)
  await Promise.all(cluster.nodes.map((node) => node.kill()))
  await using successor = await Cluster.start({ nodes: 1, args })
  await succeed(`restore ${backup}`, successor.node(0))
  expect(await stored(successor.node(0))).toEqual(expected.toSorted())
})
