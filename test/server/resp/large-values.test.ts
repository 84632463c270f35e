// A large value is shared by the memtable, the WAL, the links and the replies that wait for a client. None of them may
// see its bytes change when the key is overwritten with a value of the same size.

import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { TestCluster } from '../../../src/tools/testing/index.ts'
import { seededBytes } from '../../helpers/seeded-bytes.ts'
import { configure, startRespCluster } from './cluster.ts'
import { RawClient, type Wire } from '../../../scripts/harness/raw-redis-client.ts'

/** With one node more than replicas, some commands are forwarded and some replies relayed. */
const NODES = 4
const KEYS = ['a', 'b', 'c', 'd']
const VALUES = Array.from({ length: 8 }, () => seededBytes(300_000))
const REPLIES = VALUES.map((value) => `$${value.toString('latin1')}`)
/** −1 for a reply that is none of the values. */
const numberOf = (reply: Wire): number => REPLIES.indexOf(reply as string)

let cluster: TestCluster

async function connect(node: number, database: number): Promise<RawClient> {
  const client = await RawClient.connect(cluster.node(node).sparePort)
  onTestFinished(() => void client.socket.destroy())
  await client.send('SELECT', database)
  return client
}

beforeAll(async () => {
  cluster = await startRespCluster(NODES, [], { memory: true })
  await configure(cluster, 'redis-0', { conflict: 'atomic' })
  await configure(cluster, 'redis-1', { conflict: 'lww' })
})
afterAll(() => cluster.stop())

describe.each([
  ['an atomic bucket', 0],
  ['an lww bucket', 1],
])('in %s', (_name, database) => {
  it('every node returns only whole values while all nodes overwrite the same keys', async () => {
    const overwrite = async (node: number): Promise<void> => {
      const client = await connect(node, database)
      for (let round = 0; round < 12; round++) {
        const key = KEYS[round % KEYS.length] as string
        expect(await client.send('SET', key, VALUES[(2 * node + round) % VALUES.length] as Buffer)).toBe('+OK')
        expect(numberOf(await client.send('GET', key))).not.toBe(-1)
      }
    }
    await Promise.all(Array.from({ length: NODES }, (_, node) => overwrite(node)))
  })

  it('a client that reads late gets the values as they were when its commands ran', async () => {
    const [writer, reader] = [await connect(0, database), await connect(0, database)]
    const overwrite = async (number: number): Promise<void> => {
      for (const key of KEYS) expect(await writer.send('SET', key, VALUES[number] as Buffer)).toBe('+OK')
    }
    await overwrite(0)
    reader.socket.pause()
    // The replies exceed what the kernel buffers, so most of them wait in the node.
    const replies = reader.pipeline(...Array.from({ length: 60 }, (_, at) => `GET ${KEYS[at % KEYS.length]}`))
    for (let number = 1; number < VALUES.length; number++) await overwrite(number)
    reader.socket.resume()
    expect((await replies).map(numberOf)).not.toContain(-1)
  })
})
