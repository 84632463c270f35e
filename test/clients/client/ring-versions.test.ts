// A connected client follows a new order of primaries, of which only the ring's version in a receipt tells it.

import { expect, onTestFinished, test } from 'vitest'
import { type Bucket, connect } from '../../../src/clients/client/index.ts'
import { RECEIPT, type StubNode, stubNode } from './stub-node.ts'

interface Stubs {
  /** A read returns the index of the node that has served it. */
  readonly bucket: Bucket<unknown>
  /** Sets the ring that the nodes report, and the version in their receipts. */
  readonly publish: (first: number, ring: number, inReceipts: number) => void
}

async function connected(): Promise<Stubs> {
  let version = 1
  const nodes: StubNode[] = await Promise.all(
    [0, 1].map((at) =>
      stubNode(() => {
        const receipt = RECEIPT.replace('ring=1', `ring=${version}`)
        return {
          status: 200,
          headers: { 'quorate-receipt': receipt, 'quorate-context': 'c', 'quorate-siblings': '1' },
          body: at,
        }
      }),
    ),
  )
  const publish = (first: number, ring: number, inReceipts: number): void => {
    for (const node of nodes) Object.assign(node, { preferenceLists: [[first, 1 - first]], ring })
    version = inReceipts
  }
  for (const self of nodes) {
    self.members = nodes.map((one) => ({ name: one.url, status: one === self ? 'self' : 'alive' }))
    self.settings = { n: 2, conflict: 'lww', r: 'one', w: 'one', eviction: true }
  }
  publish(0, 1, 1)
  const db = await connect(
    nodes.map(({ url }) => url),
    { timeout: '60s' },
  )
  onTestFinished(() => db.close())
  return { bucket: db.bucket('b'), publish }
}

async function untilServedBy(bucket: Bucket<unknown>, node: number): Promise<void> {
  let key = 0
  const servedBy = async (): Promise<unknown[]> => [await bucket.get(`k${key++}`), await bucket.get(`k${key++}`)]
  await expect.poll(servedBy).toEqual([node, node])
}

test('the client follows a new order', async () => {
  const { bucket, publish } = await connected()
  await untilServedBy(bucket, 0)
  publish(1, 2, 2)
  await untilServedBy(bucket, 1)
})

test('the client loads the ring again if it got an older one than a receipt has shown', async () => {
  const { bucket, publish } = await connected()
  await untilServedBy(bucket, 0)
  publish(1, 2, 3)
  await untilServedBy(bucket, 1)
  publish(0, 3, 3)
  await untilServedBy(bucket, 0)
})
