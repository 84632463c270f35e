// Copies of clusters that were partitioned, have lost their majority, or were created again at the same address.

import { readdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Cluster, SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { ClusterConnection, ReplacedError } from '../../../src/tools/transfer/cluster-connection.ts'
import { type Ran, runCli, saying } from '../../tools/cli/fake-node.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'
import { configure, keyUrl, putAsMirror, send, storedTexts, storedValues } from './stored-values.ts'

const POLL = { interval: 100 }
const args = ['--partitions', '8', '--siblings-max', '3', ...SLOW_FAILURE_DETECTION]

let three: TestCluster
let one: Cluster
let main: string
let other: string

beforeAll(async () => {
  ;[three, one] = await Promise.all([startCluster({ args, timeoutMs: 180_000 }), Cluster.start({ nodes: 1, args })])
  ;[main, other] = [three.urls[0], one.node(0).url]
})
afterAll(() => Promise.all([three?.stop(), one?.stop()]))

const cli = (line: string, stdin = ''): Promise<Ran> => runCli(line.split(' '), { stdin })
const json = async <T>(url: string): Promise<T> => (await (await fetch(url)).json()) as T
const idOf = async (url: string): Promise<string> => (await json<{ id: string }>(`${url}/v1/cluster`)).id

async function create(url: string, bucket: string, settings: object = {}): Promise<void> {
  await configure(url, bucket, { changesSeconds: 3600, ...settings })
  for (const node of url === main ? three.urls : [])
    await expect.poll(() => send('GET', `${node}/v1/buckets/${bucket}`), POLL).toContain('changesSeconds')
}

async function replaceOther(): Promise<void> {
  await one.node(0).kill()
  one.node(0).wipe()
  await one.startNodes(one.nodes)
}

test('keys that concurrent writes have taken beyond the limits are mirrored and restored whole', async () => {
  const modes = ['siblings', 'set', 'counter']
  for (const conflict of modes) await create(main, conflict, { conflict })
  await three.partition([0], [1, 2])
  for (const url of three.urls.slice(0, 2)) {
    for (const at of [1, 2, 3]) await send('PUT', `${keyUrl(url, 'siblings', 'k')}?w=1`, `${url} ${at}`)
    const add = Array.from({ length: 9000 }, (_, at) => `${url} ${at}`)
    const ops = [
      { op: 'update', bucket: 'set', key: 'k', add },
      { op: 'increment', bucket: 'counter', key: 'k', by: String(2n ** 63n - 1n) },
    ]
    await send('POST', `${url}/v1/batch?w=1&r=1`, JSON.stringify({ ops }), { 'content-type': 'application/json' })
  }
  await three.heal()
  for (const mode of modes)
    await expect.poll(async () => (await fetch(`${keyUrl(main, mode, 'k')}?r=all`)).status, POLL).toBeLessThan(400)
  const held = () => Promise.all(modes.map((mode) => storedTexts(main, mode, 'k')))
  const wanted = await held()
  expect([wanted[0]?.length, String(wanted[1]).split(',').length, wanted[2]]).toEqual([
    6,
    18_000,
    [saying(String(2n ** 64n - 2n))],
  ])
  expect(await cli(`mirror --from ${main} --to ${other} --bucket siblings --once`)).toMatchObject({ status: 0 })
  expect(await storedTexts(other, 'siblings', 'k')).toEqual(wanted[0])
  await expect(putAsMirror(other, 'siblings', 'k', 'more')).rejects.toThrow('too-many-siblings')
  const file = join(scratchDirectory(), 'backup')
  await cli(`backup ${file} --url ${main}`)
  for (const mode of modes) await send('DELETE', `${keyUrl(main, mode, 'k')}?w=all`)
  for (const done of ['3 written', '3 unchanged'])
    expect(await cli(`restore ${file} --w all --url ${main}`)).toMatchObject({ status: 0, stdout: saying(done) })
  expect(await held()).toEqual(wanted)
})

test('when a cluster is replaced, running commands stop, and nothing is deleted without confirmation', async () => {
  const folder = scratchDirectory()
  const file = join(folder, 'backup')
  const outward = `mirror --from ${main} --to ${other} --bucket out`
  const inward = `mirror --from ${other} --to ${main} --bucket in --prune`
  for (const [url, bucket] of [
    [main, 'out'],
    [other, 'in'],
  ] as const) {
    await create(url, bucket)
    await send('PUT', keyUrl(url, bucket, 'k'), 'v')
  }
  for (const line of [outward, inward]) await cli(`${line} --once`)
  await cli(`backup ${file} --bucket quorate-mirror --url ${other}`)
  const running = [outward, inward].map((line) => cli(line))
  for (const [from, to, bucket] of [
    [main, other, 'out'],
    [other, main, 'in'],
  ] as const) {
    await send('PUT', keyUrl(from, bucket, 'later'), 'v')
    await expect.poll(() => storedTexts(to, bucket, 'later'), POLL).toEqual(['v'])
  }
  // Its client has not seen the first cluster, so only the node can refuse it, as behind a proxy.
  await using connection = await ClusterConnection.open([other], {}, 30_000, () => {})
  await replaceOther()
  await create(other, 'in')
  await expect(connection.ask({ method: 'PUT', path: '/v1/kv/in/k', body: 'v' })).rejects.toThrow(ReplacedError)
  expect(await Promise.all(running)).toMatchObject(
    ['target', 'source'].map((side) => ({ status: 1, stderr: saying(new RegExp(`${side}: .* was replaced`)) })),
  )

  const confirmation = `--new-source ${await idOf(other)}`
  for (const flags of ['--from-start', '--shard 0/2', `--new-source ${connection.clusterId}`])
    expect(await cli(`${inward} --once ${flags}`)).toMatchObject({ status: 1, stderr: saying(confirmation) })
  expect(await cli(`${inward} --once ${confirmation}`)).toMatchObject({ status: 0, stdout: saying('2 deleted') })

  await cli(`restore ${file} --url ${other}`)
  await send('PUT', keyUrl(other, 'out', 'own'), 'v')
  await configure(other, 'out', { standby: true })
  expect(await cli(`${outward} --once`)).toMatchObject({ status: 1, stderr: saying('no valid cursor') })
  expect(await cli(`${outward} --once --prune`)).toMatchObject({
    stdout: saying('2 written, 1 deleted'),
    stderr: saying('different target'),
  })
  await configure(other, 'out', { standby: false })
  expect(await cli(`backup ${file} --url ${other}`)).toMatchObject({ status: 0, stderr: saying('is kept as') })
  expect(readdirSync(folder)).toEqual(['backup', `backup.${connection.clusterId}`])
})

test('backup --r 1 saves what the last survivor holds, and says what it may lack', async () => {
  const buckets = ['unconfigured', 'lww', 'atomic']
  for (const conflict of buckets.slice(1)) await create(main, conflict, { conflict })
  await create(main, 'single', { n: 1, conflict: 'atomic' })
  await send('PUT', keyUrl(main, 'single', 'k'), 'v')
  for (const url of three.urls)
    expect(await json(`${url}/v1/kv/single?salvage=true&values=true`)).toMatchObject({ keys: ['k'], partial: false })
  const meta = { 'quorate-meta-latin1': 'é', 'quorate-meta-utf8': Buffer.from('é').toString('latin1') }
  for (const bucket of buckets) {
    for (const key of ['k', 'deleted']) await send('PUT', keyUrl(main, bucket, key), bucket, meta)
    await send('DELETE', keyUrl(main, bucket, 'deleted'))
  }
  await send('POST', `${main}/v1/repair`)
  const held = (url: string) => Promise.all(buckets.map((bucket) => storedValues(url, bucket, 'k')))
  const wanted = await held(main)
  await Promise.all([three.kill(1), three.kill(2)])
  for (const path of ['atomic?r=1', 'atomic/k?r=1&salvage=true'])
    expect(await json(`${main}/v1/kv/${path}`)).toMatchObject({ code: 'quorum-not-met' })
  for (const bucket of [...buckets, 'set', 'counter'])
    expect(await json(`${main}/v1/kv/${bucket}?salvage=true&values=true`)).toMatchObject({
      keys: ['k'],
      partial: false,
    })
  const file = join(scratchDirectory(), 'backup')
  expect(await cli(`backup ${file} --r 1 --bucket atomic --url ${main}`)).toMatchObject({
    status: 0,
    stderr: saying('may be stale'),
  })
  expect(await cli(`backup ${file} --r 1 --url ${main}`)).toMatchObject({
    status: 4,
    stderr: saying('keys of "single" may be missing'),
  })
  expect(readdirSync(dirname(file))).toEqual(['backup', saying(/^backup\.\d{4}-/)])
  expect(await cli(`restore ${file} --url ${other}`)).toMatchObject({ status: 0, stderr: saying('may be stale') })
  expect(await held(other)).toEqual(wanted)
})
