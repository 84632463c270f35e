// Sends malformed input to the peer port of a cluster member: random bytes, impossible lengths, deep nesting, valid
// hello frames followed by garbage, and thousands of connections that never send a hello. Afterwards the node must
// still serve and be connected to all its peers.

import { encodeTable } from '../../../src/dynamo/cluster/members/table-encoding.ts'
import { writeLength } from '../../../src/dynamo/link/framing.ts'
import { encodeFrame } from '../../../src/server/node/peer-protocol.ts'
import { type HelloFrame, LENGTH_BYTES, PROTOCOL_VERSION } from '../../../src/support/protocol/messages.ts'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Cluster } from '../../harness/cluster.ts'
import { kvPath } from '../../harness/http-client.ts'
import { repeat } from '../../harness/load/loop.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { joinFrames } from '../../harness/peer-frames.ts'
import { hold, isClosedAfter } from '../raw-socket.ts'
import type { Verdict } from '../verdict.ts'

const UPGRADE = 'GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: quorate\r\n\r\n'
const CLOSED_WITHIN_MS = 30_000
/** Some connections last until the handshake times out. Too many at once would be refused unread. */
const AT_A_TIME = 4

interface Attack {
  readonly what: string
  readonly send: readonly (Buffer | string)[]
}

export async function hostilePeers(
  cluster: Cluster,
  node: NodeProcess,
  verdict: Verdict,
  connections: number,
  random: SeededRandom,
): Promise<void> {
  const { id } = await cluster.json<{ readonly id: string }>(node, '/v1/cluster')
  const { peerPort } = node.plan
  const all = attacks(node, id, random)
  await repeat(all.length, AT_A_TIME, async (index) => {
    const { what, send } = all[index] as Attack
    verdict.hold(await isClosedAfter(peerPort, send, CLOSED_WITHIN_MS), `${what}: the connection was not closed`)
    verdict.hold(await cluster.readyz(node), `${what}: the node no longer serves`)
    verdict.count('hostile peers')
  })
  using _silent = await hold(peerPort, connections / 2, '')
  using _upgraded = await hold(peerPort, connections / 2, UPGRADE)
  await cluster.call(node, 'PUT', kvPath('hostile', 'meanwhile'), { body: 'x', headers: { 'quorate-w': 'all' } })
}

function attacks(node: NodeProcess, clusterId: string, random: SeededRandom): readonly Attack[] {
  const noise = (length: number): Buffer => Buffer.from(random.bytes(length))
  const framed = (body: Buffer): Buffer => Buffer.from(joinFrames([body]))
  const prefix = (length: number): Buffer => {
    const bytes = Buffer.alloc(LENGTH_BYTES)
    writeLength(bytes, 0, length)
    return bytes
  }
  const greeting = (changes: Partial<HelloFrame> = {}): Buffer =>
    framed(Buffer.from(encodeFrame(helloOf(clusterId, changes))))
  const proof = framed(Buffer.from(encodeFrame({ type: 'proof', proof: new Uint8Array(0) })))
  const asMember = greeting({ name: node.name === 'node-1' ? 'node-2' : 'node-1' })
  return [
    { what: 'noise instead of HTTP', send: [noise(4096)] },
    { what: 'a request for the client port', send: ['GET /v1/kv/a/b HTTP/1.1\r\nHost: x\r\n\r\n'] },
    { what: 'an upgrade to another protocol', send: [UPGRADE.replace('quorate', 'websocket')] },
    { what: 'endless headers', send: [`GET / HTTP/1.1\r\nHost: ${'x'.repeat(20_000)}\r\n\r\n`] },
    ...Array.from({ length: 5 }, (_, size): Attack => ({
      what: `noise ${size}`,
      send: [UPGRADE, noise(10 ** size)],
    })),
    { what: 'an empty frame', send: [UPGRADE, prefix(0)] },
    { what: 'a frame of 2^31 bytes', send: [UPGRADE, prefix(2 ** 31), noise(1000)] },
    { what: 'a frame of 2^32 - 1 bytes', send: [UPGRADE, prefix(2 ** 32 - 1), noise(1000)] },
    { what: 'a truncated frame', send: [UPGRADE, prefix(1000), noise(500)] },
    { what: 'deeply nested arrays', send: [UPGRADE, framed(Buffer.alloc(500_000, 0x91))] },
    {
      what: 'deeply nested maps',
      send: [UPGRADE, framed(Buffer.concat(Array.from({ length: 100_000 }, () => Buffer.from([0x81, 0xa1, 0x61]))))],
    },
    {
      what: 'an array that claims 2^32 - 1 members',
      send: [UPGRADE, framed(Buffer.from([0xdd, 0xff, 0xff, 0xff, 0xff]))],
    },
    {
      what: 'a string that claims 2^32 - 1 bytes',
      send: [UPGRADE, framed(Buffer.from([0x91, 0xdb, 0xff, 0xff, 0xff, 0xff]))],
    },
    { what: 'a MessagePack extension type', send: [UPGRADE, framed(Buffer.from([0x91, 0xd4, 0x72, 0x40]))] },
    {
      what: 'a __proto__ key',
      send: [UPGRADE, framed(Buffer.from([0x91, 0x81, 0xa9, ...Buffer.from('__proto__'), 0x80]))],
    },
    { what: 'a proof before any hello', send: [UPGRADE, proof] },
    { what: 'a hello with another cluster name', send: [UPGRADE, greeting({ clusterName: 'another' }), proof] },
    {
      what: 'a hello with another cluster id',
      send: [UPGRADE, greeting({ clusterId: '00000000-0000-4000-8000-000000000000' }), proof],
    },
    { what: 'a hello from an unknown node', send: [UPGRADE, greeting(), proof] },
    { what: 'a valid hello, then noise', send: [UPGRADE, greeting(), noise(10_000)] },
    { what: 'a valid hello, then deep nesting', send: [UPGRADE, greeting(), framed(Buffer.alloc(300_000, 0x91))] },
    { what: "a member's name, then noise", send: [UPGRADE, asMember, proof, noise(10_000)] },
    { what: 'a hello with a garbage member table', send: [UPGRADE, greeting({ table: noise(200) }), proof] },
  ]
}

function helloOf(clusterId: string, changes: Partial<HelloFrame>): HelloFrame {
  return {
    type: 'hello',
    version: PROTOCOL_VERSION,
    name: 'stranger',
    to: null,
    storage: '00000000-0000-4000-8000-000000000001',
    peerAddress: '127.0.0.1:1',
    clientAddress: '127.0.0.1:2',
    clusterId,
    clusterName: 'quorate',
    nonce: Buffer.alloc(24, 7),
    table: encodeTable({
      type: 'formation',
      view: { clusterName: 'quorate', partitions: 1024, defaults: '{}', expect: 5, candidates: [] },
    }),
    ...changes,
  }
}
