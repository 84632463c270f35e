// The client avoids a slow node, and returns to it once it has recovered.

import { expect, onTestFinished, test, vi } from 'vitest'
import { type ClientOptions, connect } from '../../../src/clients/client/index.ts'
import { Pace } from '../../../src/clients/client/pace.ts'
import { type StubNode, stubNode, success } from './stub-node.ts'
import { transport } from './transports.ts'

vi.setConfig({ testTimeout: 120_000 })
const patiently = { timeout: 50_000 }

const threeNodes = (): Promise<StubNode[]> => Promise.all([0, 1, 2].map(() => stubNode(success(200, 'c', 1))))

/** Returns a function that makes some calls, and tells which nodes got any. */
async function clientOf(nodes: readonly StubNode[], options: ClientOptions): Promise<() => Promise<boolean[]>> {
  const db = await connect(
    nodes.map(({ url }) => url),
    { timeout: '60s', ...transport(), ...options },
  )
  onTestFinished(() => db.close())
  return async () => {
    for (const { received } of nodes) received.length = 0
    for (let call = 0; call < 6; call++) await db.bucket('b').get('k')
    return nodes.map(({ received }) => received.length > 0)
  }
}

test('calls spread over the other nodes while one answers late', async () => {
  const nodes = await threeNodes()
  const used = await clientOf(nodes, { discover: false })
  nodes[0]!.delayMs = 400
  await expect.poll(used, patiently).toEqual([false, true, true])
  nodes[0]!.delayMs = 0
  await expect.poll(used, patiently).toEqual([true, true, true])
})

test('calls avoid a member that the cluster reports as slow, unless no other serves', async () => {
  let isDown = false
  const nodes = await Promise.all(
    [0, 1].map((at) => stubNode(() => (isDown && at > 0 ? 'reset' : success(200, 'c', 1)))),
  )
  const report = (slow: StubNode | undefined): void => {
    for (const self of nodes)
      self.members = nodes.map((one) => ({
        name: one.url,
        status: one === self ? 'self' : 'alive',
        slow: one === slow,
      }))
  }
  report(nodes[0])
  const used = await clientOf(nodes, {})
  await expect.poll(used, patiently).toEqual([false, true])
  isDown = true
  expect((await used())[0]).toBe(true)
  isDown = false
  await expect.poll(used, patiently).toEqual([false, true])
  report(undefined)
  await expect.poll(used, patiently).toEqual([true, true])
})

test('occasional late calls start no trial, however many of them overlap', () => {
  const pace = new Pace()
  for (let now = 1000; now < 10_000; now += 10)
    for (let call = 0; call < 5; call++) expect(pace.note(now - (now % 1000 === 0 ? 100 : 2), now)).toBe(false)
  expect(pace.note(10_000, 10_800)).toBe(true)
})

test('a node is slow before its stalled probe returns', async () => {
  const pace = new Pace()
  pace.note(0, performance.now())
  void pace.runTrial(() => [new Promise(() => {}), Promise.resolve(1)])
  await expect.poll(() => pace.isSlow, patiently).toBe(true)
})

test('a node that is as late as the others is not slow, and its usual time starts no further trial', async () => {
  const pace = new Pace()
  const now = performance.now()
  for (let call = 0; call < 8; call++) pace.note(now - 300, now)
  await pace.runTrial(() => [Promise.resolve(300), Promise.resolve(200)])
  expect(pace.isSlow).toBe(false)
  for (let at = now; at < now + 9000; at += 300) expect(pace.note(at, at + 300)).toBe(false)
})
