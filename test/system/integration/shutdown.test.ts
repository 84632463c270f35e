// Sends SIGTERM to a node with unfinished client requests. The node must exit with 0 within its drain deadline whatever
// the clients do, and must answer the requests that are completed in time.

import { afterEach, expect, test } from 'vitest'
import { Cluster, SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import type { NodeProcess } from '../../../scripts/harness/node-process.ts'
import { until, within } from '../../../scripts/harness/waiting.ts'
import { bodyOf, isWhole, statusOf } from '../../server/http/exchange.ts'
import {
  asking,
  type Client,
  halfBody,
  halfBodyOfFastify,
  halfChunked,
  halfHead,
  idle,
  type Kind,
  LARGE_BYTES,
  notReading,
  silent,
  trickling,
} from './lingering-clients.ts'

const SHORT_DRAIN = '--drain-ms=4000'
/** A node that waits for this deadline fails the test. */
const LONG_DRAIN = '--drain-ms=300000'
const EXIT_WITHIN_MS = 20_000
const ARGS = ['--value-bytes-max', String(LARGE_BYTES)]

let cluster: Cluster | null = null
const clients: Client[] = []
afterEach(async () => {
  for (const client of clients.splice(0)) client.leave()
  await cluster?.stop()
  cluster = null
})

async function started(nodes: number, ...args: string[]): Promise<NodeProcess> {
  const more = ['--sibling-bytes-max', String(2 * LARGE_BYTES), ...args]
  cluster = await Cluster.start({ nodes, args: [...ARGS, ...more] })
  return cluster.node(0)
}

async function begin(node: NodeProcess, kind: Kind): Promise<Client> {
  const client = await kind(node.plan.clientPort)
  clients.push(client)
  return client
}

async function expectCleanExit(node: NodeProcess): Promise<void> {
  expect(await within(EXIT_WITHIN_MS, node.exited), node.logTail()).toEqual({ code: 0, signal: null })
}

test('no client keeps a node running past its drain deadline', async () => {
  const node = await started(1, SHORT_DRAIN)
  for (const kind of [halfHead, halfBody, halfBodyOfFastify, halfChunked, trickling, notReading])
    await begin(node, kind)
  node.signal('SIGTERM')
  await expectCleanExit(node)
})

test('connections with no request in progress do not delay shutdown', async () => {
  const node = await started(1, LONG_DRAIN)
  for (const kind of [silent, silent, idle, idle, asking, asking, asking]) await begin(node, kind)
  node.signal('SIGTERM')
  await expectCleanExit(node)
  for (const { text } of clients) {
    // No response is truncated.
    const last = text().slice(text().lastIndexOf('HTTP/1.1 '))
    expect(last === '' || isWhole(last), last).toBe(true)
  }
})

test('requests in progress are finished and new requests are refused', async () => {
  const node = await started(1, LONG_DRAIN)
  const bodies = [await begin(node, halfBody), await begin(node, halfBodyOfFastify)]
  const chunked = await begin(node, halfChunked)
  const head = await begin(node, halfHead)
  const reader = await begin(node, notReading)
  node.signal('SIGTERM')
  const isUnready = (): Promise<boolean> =>
    // Retry if the pooled connection has just been closed.
    fetch(`${node.url}/readyz`).then(
      ({ status }) => status === 503,
      () => false,
    )
  await until('the node reports that it is not ready', isUnready)
  const late = await fetch(`${node.url}/v1/kv/drain/late`, { method: 'PUT', body: 'x' })
  expect([late.status, late.headers.get('connection'), late.headers.get('retry-after')]).toEqual([503, 'close', '1'])
  for (const { socket } of bodies) socket.write('y'.repeat(60))
  chunked.socket.write('0\r\n\r\n')
  head.socket.write('nt-Length: 1\r\n\r\nx')
  reader.socket.resume()
  await expectCleanExit(node)
  await Promise.all(clients.map(({ ended }) => ended))
  for (const { text } of [...bodies, chunked]) {
    expect(statusOf(text()), text()).toBe(201)
    expect(text()).toContain('\r\nConnection: close\r\n')
  }
  expect(statusOf(head.text())).toBe(503)
  expect(bodyOf(reader.text())).toHaveLength(LARGE_BYTES)
})

test('a write that waits for an unresponsive replica gets 503 before the node exits', async () => {
  const node = await started(2, SHORT_DRAIN, ...SLOW_FAILURE_DETECTION)
  const other = cluster!.node(1)
  other.signal('SIGSTOP')
  const answer = fetch(`${node.url}/v1/kv/drain/round`, {
    method: 'PUT',
    body: 'x',
    headers: { 'quorate-w': 'all', 'quorate-timeout': '60000' },
  })
  const isWaiting = async (): Promise<boolean> => (await cluster!.metric(node, 'quorate_requests_in_flight')) > 0
  await until('the write is in progress', isWaiting)
  node.signal('SIGTERM')
  const { status, headers } = await answer
  expect([status, headers.get('connection')]).toEqual([503, 'close'])
  await expectCleanExit(node)
})
