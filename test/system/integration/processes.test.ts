// `quorate start --processes` with real processes. production.test.ts kills a host of several under load.

import { existsSync, readdirSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { request } from 'undici'
import { expect, onTestFinished, test } from 'vitest'
import { until } from '../../../scripts/harness/waiting.ts'
import type { ClusterStatus } from '../../../src/support/schemas/status.ts'
import { runCli } from '../../tools/cli/fake-node.ts'
import { put, scratchDirectory, StartedNode } from '../../tools/cli/started-node.ts'
import { RawClient } from '../../../scripts/harness/raw-redis-client.ts'
import { IS_RELEASE } from '../../suites.ts'

/** Short heartbeats speed up membership changes, but make a member unreachable when it stalls for half a second. */
const SMALL = { partitions: 16, 'heartbeat-ms': 100 }

/** Each call opens a new connection, so that any of the processes may answer it. */
async function read(url: string, path: string): Promise<{ status: number; text: string }> {
  const { statusCode, body } = await request(url + path, { reset: true })
  return { status: statusCode, text: await body.text() }
}

/** Repeats the read while a replica is unreachable or starting. Any other answer is final. */
async function expectValue(url: string, path: string, text: string): Promise<void> {
  let answer = { status: 503, text: '' }
  const isAnswered = async (): Promise<boolean> => (answer = await read(url, path)).status !== 503
  await until(() => `${path} is readable: ${answer.text}`, isAnswered)
  expect(answer).toEqual({ status: 200, text })
}

/** Repeats the write while a replica is unreachable. With `latest`, that adds no sibling. */
async function store(url: string, key: string, text: string): Promise<void> {
  let status = 503
  const isAnswered = async (): Promise<boolean> =>
    (status = await put(url, key, text, { 'quorate-context': 'latest' })) !== 503
  await until(`${key} is writable`, isAnswered)
  expect(status).toBeOneOf([201, 204])
}

const clusterOf = async (url: string): Promise<ClusterStatus> =>
  JSON.parse((await read(url, '/v1/cluster')).text) as ClusterStatus

/** Waits until each of these members sees all the others, and no change is in progress. */
async function settled(url: string, names: string[]): Promise<ClusterStatus> {
  const isSettled = ({ change, members }: ClusterStatus): boolean =>
    change === null &&
    members?.map(({ name }) => name).join() === names.join() &&
    members.every(({ status }) => status === 'self' || status === 'alive')
  const allAgree = async (): Promise<boolean> => {
    const cluster = await clusterOf(url)
    if (!isSettled(cluster)) return false
    const views = cluster.members.map(({ clientUrl }) => clusterOf(clientUrl))
    return (await Promise.all(views)).every(isSettled)
  }
  await until(`the members ${names.join()}`, () => allAgree().catch(() => false))
  return clusterOf(url)
}

type LogLine = { node: string; msg: string; member: string; pid: number; port: number }

const logOf = (node: StartedNode): LogLine[] =>
  node.stderr.split('\n').flatMap((line) => (/^\{.*\}$/.test(line) ? [JSON.parse(line) as LogLine] : []))

const pidsOf = (node: StartedNode, name?: string): number[] =>
  logOf(node)
    .filter(({ msg, member }) => msg === 'started a member' && (name === undefined || member === name))
    .map(({ pid }) => pid)

/** An exited process has no executable, even if nothing has collected its status yet. */
const isRunning = (pid: number): boolean => existsSync(`/proc/${pid}/exe`)

test('two processes share the ports and the budgets, are restarted, and stop on one signal', async () => {
  const budgets = { 'memory-bytes-max': '1GiB', 'disk-bytes-max': '2GiB', 'hint-bytes-max': '8MiB', weight: 3 }
  // An increment cannot be repeated, so a member that stalls must stay reachable.
  const flags = { ...SMALL, ...budgets, 'heartbeat-ms': 1000, 'failure-timeout-ms': 6000 }
  const node = new StartedNode({ ...flags, processes: 2, data: scratchDirectory(), 'resp-port': 0, 'sentinel-port': 0 })
  const url = await node.ready()
  const { members, warnings } = await settled(url, ['n', 'n.p2'])
  expect(node.stdout).toBe(`ready n ${url} pid=${node.child.pid}\n`)
  for (const member of members) {
    expect(member).toMatchObject({ host: 'n', zone: 'n', weight: 1.5 })
    expect(member.clientUrl).not.toBe(url)
    const { text } = await read(member.clientUrl, '/metrics')
    expect(text).toContain(`\nquorate_storage_memory_bytes_max ${2 ** 29}\n`)
    expect(text).toContain(`\nquorate_storage_disk_bytes_max ${2 ** 30}\n`)
    expect(text).toContain('\nquorate_partitions_sharing_host 16\n')
    expect(JSON.parse((await read(member.clientUrl, '/v1/hints')).text)).toMatchObject({ bytesMax: 4 * 2 ** 20 })
  }

  const answering = new Set<string | undefined>()
  for (let call = 0; call < 40; call++)
    answering.add((await clusterOf(url)).members.find(({ status }) => status === 'self')?.name)
  expect(answering).toEqual(new Set(['n', 'n.p2']))
  const redisPorts = logOf(node).flatMap(({ msg, port }) => (msg === 'listening for Redis clients' ? [port] : []))
  expect(redisPorts).toEqual([redisPorts[0], redisPorts[0]])
  const sentinelPorts = logOf(node).flatMap(({ msg, port }) => (msg === 'listening as a Redis Sentinel' ? [port] : []))
  expect(sentinelPorts).toEqual([sentinelPorts[0], sentinelPorts[0]])
  using sentinel = await RawClient.connect(sentinelPorts[0]!)
  expect(await sentinel.pipeline('SENTINEL get-master-addr-by-name a', 'SENTINEL sentinels a')).toEqual([
    ['*2', '$127.0.0.1', `$${redisPorts[0]}`],
    ['*0'],
  ])
  for (let count = 1; count <= 10; count++) {
    using redis = await RawClient.connect(redisPorts[0]!)
    expect(String(await redis.send('INCR', 'count'))).toBe(`:${count}`)
  }

  // A busy machine can add a warning about a slow member.
  const ofOneHost = warnings.filter((warning) => warning.includes('one host'))
  expect(ofOneHost).toEqual([expect.stringMatching(/16 of 16 partitions .* one host \(n\).* Add hosts/)])
  await expect
    .poll(() => logOf(node))
    .toContainEqual(expect.objectContaining({ node: 'n.p2', level: 'warn', msg: ofOneHost[0] }))
  const shown = await runCli(['cluster', '--url', url])
  expect(shown.stdout).toMatch(/^host\s+name.*\nn\s+n\s.*\nn\s+n\.p2\s/i)
  expect(shown.stderr).toContain('2 members on 1 host')
  expect(shown.stderr).toContain(ofOneHost[0])

  expect(await put(url, 'kept', 'value')).toBe(201)
  process.kill(pidsOf(node, 'n.p2')[0]!, 'SIGKILL')
  await until('a restart', () => pidsOf(node, 'n.p2').length === 2)
  // The restarting member takes no client until it serves.
  const isBack = (): boolean => logOf(node).filter((line) => line.node === 'n.p2' && line.msg === 'serving').length > 1
  while (!isBack()) expect(await read(url, '/v1/kv/b/kept?r=1')).toEqual({ status: 200, text: 'value' })
  await settled(url, ['n', 'n.p2'])

  expect(await node.terminate()).toBe(0)
  expect(pidsOf(node).filter(isRunning)).toEqual([])
  expect(logOf(node).filter(({ msg }) => msg === 'stopped')).toHaveLength(2)
})

test('a first member without data rejoins, and killing the supervisor leaves no orphan', async () => {
  const node = new StartedNode({ ...SMALL, processes: 2, memory: true })
  const url = await node.ready()
  const { id } = await settled(url, ['n', 'n.p2'])
  await store(url, 'kept', 'value')
  process.kill(pidsOf(node, 'n')[0]!, 'SIGKILL')
  await until('a restart', () => pidsOf(node, 'n').length === 2)
  const after = await settled(url, ['n', 'n.p2'])
  expect(after.id).toBe(id)
  await expectValue(after.members[0]!.clientUrl, '/v1/kv/b/kept', 'value')

  expect(pidsOf(node).filter(isRunning)).toHaveLength(2)
  node.child.kill('SIGKILL')
  await until('the members have exited', () => !pidsOf(node).some(isRunning))
})

if (IS_RELEASE)
  test('a node goes from one process to three and back without losing a key', async () => {
    const flags = { ...SMALL, data: scratchDirectory() }
    const keys = Array.from({ length: 60 }, (_, index) => `/v1/kv/single/${index}`)
    const expectKeys = async (url: string): Promise<void> => {
      for (const key of keys) await expectValue(url, key, key)
    }
    const one = new StartedNode(flags)
    let url = await one.ready()
    expect((await runCli(['bucket', 'single', 'n=1', 'r=1', 'w=1', '--url', url])).status).toBe(0)
    for (const key of keys) expect((await fetch(url + key, { method: 'PUT', body: key })).status).toBe(201)
    await one.terminate()

    const three = new StartedNode({ ...flags, processes: 3 })
    url = await three.ready()
    await expectKeys(url)
    await settled(url, ['n', 'n.p2', 'n.p3'])
    await three.terminate()

    const refused = new StartedNode(flags)
    expect(await refused.ended).toBe(1)
    expect(refused.stderr).toContain('Start with --processes 3, run "quorate cluster leave --wait n.p2 n.p3"')

    const lowering = new StartedNode({ ...flags, processes: 3 })
    url = await lowering.ready()
    await settled(url, ['n', 'n.p2', 'n.p3'])
    expect(await runCli(['cluster', 'leave', '--wait', 'n.p2', 'n.p3', '--url', url])).toMatchObject({ status: 0 })
    // A member that closes the shared port resets the connections that it has not accepted yet.
    await until('both members have exited', () => pidsOf(lowering).filter(isRunning).length === 1)
    await expectKeys(url)
    await lowering.terminate()
    expect(['p2', 'p3'].filter((name) => existsSync(join(flags.data, name)))).toEqual([])
    expect(pidsOf(lowering)).toHaveLength(3)

    url = await new StartedNode({ ...flags, processes: 1 }).ready()
    expect((await settled(url, ['n'])).members).toMatchObject([{ zone: 'n', weight: 1 }])
    await expectKeys(url)
  })

if (IS_RELEASE)
  test('without its zone and weight, a node keeps them, and a further process gets that zone', async () => {
    const flags = { ...SMALL, data: scratchDirectory() }
    const given = new StartedNode({ ...flags, processes: 1, zone: 'a', weight: 3 })
    await given.ready()
    await given.terminate()
    const url = await new StartedNode({ ...flags, processes: 2 }).ready()
    expect((await settled(url, ['n', 'n.p2'])).members).toMatchObject([
      { zone: 'a', weight: 3 },
      { zone: 'a', weight: 0.5 },
    ])
  })

if (IS_RELEASE)
  test('a node whose members have all left exits', async () => {
    const staying = await new StartedNode({ ...SMALL, name: 'a', memory: true }).ready()
    const { peerAddress } = (await clusterOf(staying)).members[0]!
    const node = new StartedNode({ ...SMALL, processes: 2, data: scratchDirectory(), join: peerAddress })
    const url = await node.ready()
    await settled(staying, ['a', 'n', 'n.p2'])
    expect(await runCli(['cluster', 'leave', '--wait', '--url', url])).toMatchObject({ status: 0 })
    expect(await node.ended).toBe(0)
    await settled(staying, ['a'])
  })

if (IS_RELEASE)
  test('a first member whose files are lost rebuilds, and once it has left, the node starts with the other', async () => {
    const flags = { ...SMALL, processes: 2, data: scratchDirectory() }
    const before = new StartedNode(flags)
    const { id } = await settled(await before.ready(), ['n', 'n.p2'])
    await store(await before.ready(), 'kept', 'value')
    await before.terminate()
    for (const name of readdirSync(flags.data)) if (name !== 'p2') rmSync(join(flags.data, name))
    const node = new StartedNode(flags)
    const url = await node.ready()
    expect((await settled(url, ['n', 'n.p2'])).id).toBe(id)
    await expectValue(url, '/v1/kv/b/kept', 'value')

    expect((await runCli(['cluster', 'leave', '--url', url])).stderr).toContain('one must stay')
    expect(await runCli(['cluster', 'leave', 'n', '--url', url])).toMatchObject({ status: 0 })
    await until('the first member has exited', () => !pidsOf(node, 'n').some(isRunning))
    await node.terminate()
    await expectValue(await new StartedNode(flags).ready(), '/v1/kv/b/kept', 'value')
  })

test('a node does not start if a member cannot, or its port is taken', async () => {
  const missing = join(scratchDirectory(), 'tokens')
  const broken = new StartedNode({ processes: 2, memory: true, 'auth-file': missing, 'log-format': 'text' })
  expect(await broken.ended).toBe(1)
  expect(broken.stderr).toContain('[n] starting')
  expect(broken.stderr).toMatch(new RegExp(`^n: .*${missing}`, 'm'))
  expect(broken.stderr).toContain('n has failed (exit status 1)')

  // Without a check, the kernel would let the members share this port with its holder.
  const holder = createServer().listen({ host: '127.0.0.1', port: 0, reusePort: true })
  onTestFinished(() => void holder.close())
  await until('a port', () => holder.listening)
  const second = new StartedNode({ processes: 2, memory: true, port: (holder.address() as { port: number }).port })
  expect(await second.ended).toBe(1)
  expect(second.stderr).toContain('the port is in use already')
})
