// Nodes that are told nothing of each other but a name, as in Docker Swarm. Skipped, with the reason, where there are no network namespaces.

import { expect, test } from 'vitest'
import { whyNoNamespaces } from '../../scripts/torture/namespaces.ts'
import type { NodeProcess } from '../../scripts/torture/node-process.ts'
import { until } from '../../scripts/torture/waiting.ts'
import { Containers, NODES } from './containers.ts'

const KEYS = 20

test(
  'five nodes that know only a name are one cluster, also when all their addresses change',
  { timeout: 180_000 },
  async (ctx) => {
    const why = whyNoNamespaces()
    if (why !== null) ctx.skip(why)
    const swarm = new Containers()
    const node = (index: number): NodeProcess => swarm.nodes[index] as NodeProcess
    try {
      await swarm.begin()
      // Two parts that do not hear of each other: neither may take itself for the whole.
      const part = (one: NodeProcess): boolean => swarm.nodes.indexOf(one) < 2
      swarm.sees = (asker, other) => part(asker) === part(other)
      await Promise.all(swarm.nodes.map((one) => swarm.start(one)))
      const isReported = async (index: number, known: string): Promise<boolean> =>
        (await swarm.ask(node(index), 'GET', '/readyz'))[1].includes(`(known: ${known})`)
      await until(
        'each part knows its own',
        async () => (await isReported(0, 'host-0, host-1')) && (await isReported(4, 'host-2, host-3, host-4')),
        30_000,
      )
      swarm.sees = () => true
      const id = await swarm.whole()
      for (let key = 0; key < KEYS; key++)
        expect(await swarm.ask(node(0), 'PUT', `/v1/kv/b/${key}`, `v${key}`)).toEqual([201, ''])

      // One after the other, each at a new address; the others serve all the time.
      for (let index = 0; index < NODES; index++) {
        await swarm.stop(node(index))
        expect(await swarm.ask(node((index + 1) % NODES), 'GET', `/v1/kv/b/${index}`)).toEqual([200, `v${index}`])
        await swarm.startAgain(index, 1)
        expect(await swarm.whole()).toBe(id)
      }

      // All at once: nobody is where anybody remembers him, and for names that are gone nobody answers.
      await Promise.all(swarm.nodes.map((one) => one.kill()))
      await Promise.all(swarm.nodes.map((_, index) => swarm.startAgain(index, 2)))
      expect(await swarm.whole()).toBe(id)
      for (let key = 0; key < KEYS; key++)
        expect(await swarm.ask(node(key % NODES), 'GET', `/v1/kv/b/${key}`)).toEqual([200, `v${key}`])
    } finally {
      await swarm.end()
    }
  },
)
