// Values of the maximum size must be readable intact through every node, also after all nodes are killed and after one
// is wiped. Small requests run at the same time. Event loop delay is left to the benchmarks.

import { expect, test } from 'vitest'
import { Cluster, SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { type Answer, kvPath } from '../../../scripts/harness/http-client.ts'
import { until } from '../../../scripts/harness/waiting.ts'

const BYTES = 16 << 20

function valueOf(mark: number): Buffer {
  const value = Buffer.alloc(BYTES, mark)
  for (let at = 0; at < BYTES; at += 4099) value.writeUInt32LE((at * 31 + mark) >>> 0, Math.min(at, BYTES - 4))
  return value
}

test('16 MiB values are read back intact', async () => {
  await using cluster = await Cluster.start({
    nodes: 3,
    args: [
      '--value-bytes-max',
      '16MiB',
      '--sibling-bytes-max',
      '32MiB',
      '--partitions',
      '8',
      ...SLOW_FAILURE_DETECTION,
    ],
  })
  const ask = (index: number, method: 'GET' | 'PUT', key: string, body?: Buffer, context?: string): Promise<Answer> =>
    cluster.http.call(cluster.node(index).url, method, kvPath('large', key), {
      headers: { 'quorate-timeout': '30000', ...(context !== undefined && { 'quorate-context': context }) },
      ...(body && { body }),
    })
  const isThere = async (key: string, mark: number): Promise<void> => {
    for (const index of [0, 1, 2]) {
      const { status, body } = await ask(index, 'GET', key)
      expect([index, status, body.length]).toEqual([index, 200, BYTES])
      expect(body.equals(valueOf(mark)), `${key} through node ${index}`).toBe(true)
    }
  }
  let small = 0
  let isOver = false
  const smallOnes = (async (): Promise<void> => {
    for (; !isOver; small++) expect((await ask(small % 3, 'PUT', `small${small}`, Buffer.from('x'))).status).toBe(201)
  })()
  for (const mark of [1, 2]) expect((await ask(mark, 'PUT', `v${mark}`, valueOf(mark))).status).toBe(201)
  await isThere('v1', 1)
  const context = String((await ask(0, 'GET', 'v2')).headers['quorate-context'])
  expect((await ask(0, 'PUT', 'v2', valueOf(3), context)).status).toBe(204)
  await isThere('v2', 3)
  const { status } = await ask(0, 'PUT', 'too-large', Buffer.alloc(BYTES + 1))
  expect(status).toBe(413)
  // Two siblings of that size must fit in one record.
  expect((await ask(1, 'PUT', 'v1', valueOf(4))).status).toBe(204)
  expect((await ask(2, 'GET', 'v1')).status).toBe(300)
  isOver = true
  await smallOnes
  expect(small).toBeGreaterThan(10)

  await Promise.all(cluster.nodes.map((node) => node.kill()))
  for (const node of cluster.nodes) node.start()
  await Promise.all(cluster.nodes.map((node) => node.ready()))
  await cluster.whole()
  await isThere('v2', 3)
  expect((await ask(0, 'GET', 'v1')).status).toBe(300)

  const wiped = cluster.node(1)
  await wiped.kill()
  wiped.wipe()
  wiped.start()
  await wiped.ready()
  await cluster.whole()
  await until('the wiped node is rebuilt', async () => (await cluster.repair(wiped)).filling === 0)
  await cluster.node(0).kill()
  const { body } = await ask(1, 'GET', 'v2')
  expect(body.equals(valueOf(3))).toBe(true)
})
