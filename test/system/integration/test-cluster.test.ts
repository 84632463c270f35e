// `quorate/testing` starts real nodes, injects faults into them, and leaves nothing behind.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, rmSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'

async function put(url: string, key: string, query = 'w=all&sloppy=false'): Promise<number> {
  const response = await fetch(`${url}/v1/kv/b/${key}?${query}`, { method: 'PUT', body: key })
  await response.arrayBuffer()
  return response.status
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

describe('a cluster of three nodes', () => {
  let cluster: TestCluster
  beforeAll(async () => {
    cluster = await startCluster({
      args: ({ index }) => ['--zone', `zone-${index}`, '--partitions', '16', ...SLOW_FAILURE_DETECTION],
    })
  })
  afterAll(() => cluster.stop())

  it('serves through every node, with the given flags', async () => {
    for (const [index, url] of cluster.urls.entries()) expect(await put(url, `k${index}`)).toBe(201)
    expect(await (await fetch(`${cluster.urls[0]}/v1/cluster`)).text()).toContain('"zone":"zone-2"')
  })

  it('kills a node, and restarts it with its URL and data', async () => {
    const { url } = cluster.node(1)
    await cluster.kill(url)
    await expect(fetch(url)).rejects.toThrow('fetch failed')
    expect(cluster.node('node-1')).toMatchObject({ running: false, pid: undefined })
    await cluster.restart(1)
    expect(await (await fetch(`${url}/v1/kv/b/k0?r=all`)).text()).toBe('k0')
  })

  it('keeps a partition across a restart, and heals it', async () => {
    const { urls, partition, restart, heal } = cluster
    await partition([0])
    expect(await put(urls[0], 'minority', 'w=2')).toBe(503)
    expect(await put(cluster.node(1).url, 'majority', 'w=2')).toBe(201)
    await restart(0)
    expect(await put(urls[0], 'restarted', 'w=2')).toBe(503)
    await heal()
    expect(await put(urls[0], 'healed')).toBe(201)
  })

  it('refuses unknown nodes and partitions that cut nothing', async () => {
    await expect(cluster.kill(7)).rejects.toThrow('7 is not a node of this cluster')
    await expect(cluster.partition([0, 1, 2])).rejects.toThrow('at least two sides')
    await expect(cluster.partition([[0, 1], [1]])).rejects.toThrow('node-1 is in two groups')
  })

  it('adds a node, which owns partitions afterwards', async () => {
    const node = await cluster.addNode()
    expect(cluster.urls[3]).toBe(node.url)
    const status = (await (await fetch(`${node.url}/v1/cluster`)).json()) as { members: { ownedPartitions: number }[] }
    expect(status.members.map((member) => member.ownedPartitions > 0)).toEqual([true, true, true, true])
  })

  it('leaves no process and no directory when it is disposed of', async () => {
    const pids = cluster.nodes.map((node) => node.pid ?? 0)
    await cluster[Symbol.asyncDispose]()
    expect(pids.filter(isAlive)).toEqual([])
    expect(existsSync(cluster.directory)).toBe(false)
    await expect(cluster.restart(0)).rejects.toThrow('has been stopped')
  })
})

it('reports a failed start with the output of the node', async () => {
  await expect(startCluster({ nodes: 1, args: ['--weight', 'heavy'] })).rejects.toThrow(/node-0 exited[^]*heavy/)
  await expect(startCluster({ nodes: 1, execPath: '/no/such/node' })).rejects.toThrow('ENOENT')
  await expect(startCluster({ nodes: 0 })).rejects.toThrow('nodes must be a whole number from 1 to 64')
})

it('ends its nodes when the process that started them is killed', async () => {
  const script = `
    const { startCluster } = await import(${JSON.stringify(import.meta.resolve('../../../src/tools/testing/index.ts'))})
    const { urls, directory } = await startCluster({ nodes: 1 })
    console.log(JSON.stringify({ url: urls[0], directory }))`
  const parent = spawn(process.execPath, ['--input-type=module', '-e', script], { stdio: ['ignore', 'pipe', 'ignore'] })
  const [line] = (await once(createInterface({ input: parent.stdout }), 'line')) as [string]
  const { url, directory } = JSON.parse(line) as { url: string; directory: string }
  const answers = (): Promise<boolean> => fetch(`${url}/healthz`).then(Boolean, () => false)
  expect(await answers()).toBe(true)
  parent.kill('SIGKILL')
  await until('the node has exited', async () => !(await answers()))
  rmSync(directory, { recursive: true, force: true, maxRetries: 10 })
})
