// Nodes discover each other through one DNS name, as in Docker Swarm. Skipped with a reason if network namespaces are
// unavailable.

import { expect, test } from 'vitest'
import { whyNoNamespaces } from '../../../scripts/torture/namespaces.ts'
import type { NodeProcess } from '../../../scripts/harness/node-process.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { Containers, NODES } from './containers.ts'

const KEYS = 20

test('five nodes that share only a DNS name form one cluster and keep it when all addresses change', async (ctx) => {
  const why = whyNoNamespaces()
  if (why !== null) ctx.skip(why)
  const swarm = new Containers()
  const node = (index: number): NodeProcess => swarm.nodes[index] as NodeProcess
  try {
    await swarm.begin()
    // DNS first splits the nodes into two groups. Neither group may form a cluster by itself.
    const part = (one: NodeProcess): boolean => swarm.nodes.indexOf(one) < 2
    swarm.sees = (asker, other) => part(asker) === part(other)
    await Promise.all(swarm.nodes.map((one) => swarm.start(one)))
    const isReported = async (index: number, known: string): Promise<boolean> =>
      (await swarm.ask(node(index), 'GET', '/readyz'))[1].includes(`(known: ${known})`)
    await until(
      'each group has discovered its own nodes',
      async () => (await isReported(0, 'host-0, host-1')) && (await isReported(4, 'host-2, host-3, host-4')),
    )
    swarm.sees = () => true
    const id = await swarm.whole()
    for (let key = 0; key < KEYS; key++)
      expect(await swarm.ask(node(0), 'PUT', `/v1/kv/b/${key}`, `v${key}`)).toEqual([201, ''])

    // Restart the nodes one at a time at new addresses, while the others keep serving.
    for (let index = 0; index < NODES; index++) {
      await swarm.stop(node(index))
      expect(await swarm.ask(node((index + 1) % NODES), 'GET', `/v1/kv/b/${index}`)).toEqual([200, `v${index}`])
      await swarm.startAgain(index, 1)
      expect(await swarm.whole()).toBe(id)
    }

    // Restart all nodes at once. Every stored address is now stale, and lookups of the old host names get no reply.
    await Promise.all(swarm.nodes.map((one) => one.kill()))
    await Promise.all(swarm.nodes.map((_, index) => swarm.startAgain(index, 2)))
    expect(await swarm.whole()).toBe(id)
    for (let key = 0; key < KEYS; key++)
      expect(await swarm.ask(node(key % NODES), 'GET', `/v1/kv/b/${key}`)).toEqual([200, `v${key}`])
  } finally {
    await swarm.end()
  }
})
