// An intruder on a simulated peer port, which sends random bytes, impossible lengths, partial frames, frames out of
// order, wrong names and wrong secrets. It never completes the handshake, so it must have no effect beyond a closed
// connection.

import { crc32 } from 'node:zlib'
import { encodeFrame } from '../../server/node/peer-protocol.ts'
import {
  CHECK_BYTES,
  type Frame,
  type HelloFrame,
  LENGTH_BYTES,
  PROTOCOL_VERSION,
} from '../../support/protocol/messages.ts'
import type { Connection } from '../../support/ports/transport.ts'
import type { SeededRandom } from '../machines/seeded-random.ts'
import type { SeedPlan } from '../plans/seed-plan.ts'
import { PEER_PORT } from '../simulated-cluster.ts'
import { SimulatedProcess } from '../machines/simulated-process.ts'
import type { FaultContext } from './fault-context.ts'

const STAY_MS = 400
const HEAD_BYTES = LENGTH_BYTES + CHECK_BYTES

export async function attack(context: FaultContext): Promise<void> {
  const { cluster, plan } = context.world
  const target = context.victim()
  if (!target) return
  context.note('hostile-peer', target.name)
  const random = context.random.fork(`hostile ${context.count}`)
  const process = new SimulatedProcess(cluster.time, 'intruder')
  const transport = cluster.network.transport('intruder', process)
  const rounds = random.integer(1, 5)
  for (let round = 0; round < rounds; round++) {
    let connection: Connection
    try {
      connection = await transport.connect(`${target.name}:${PEER_PORT}`, 500)
    } catch {
      break
    }
    for (const bytes of payloads(random, plan)) connection.write(bytes)
    await new Promise<void>((resolve) => {
      connection.onClose = () => resolve()
      void process.after(STAY_MS, resolve)
    })
    connection.close()
  }
  process.kill()
}

function payloads(random: SeededRandom, plan: SeedPlan): Uint8Array[] {
  const hello: HelloFrame = {
    type: 'hello',
    version: random.pick([PROTOCOL_VERSION, 0, 99]),
    name: random.pick(['node-0', 'intruder', 'node-1']),
    to: random.pick([null, 'node-0', 'nobody']),
    storage: '00000000-0000-0000-0000-000000000000',
    peerAddress: 'intruder:7481',
    clientAddress: 'intruder:7480',
    clusterId: random.pick([null, '11111111-1111-1111-1111-111111111111']),
    // Without secrets, only the cluster name keeps an intruder out, so do not use the real one then.
    clusterName: plan.secrets.length > 0 ? random.pick(['simulated', 'another']) : 'another',
    nonce: random.bytes(24),
    table: random.bytes(random.integer(0, 40)),
  }
  const proof: Frame = { type: 'proof', proof: random.bytes(32) }
  const request: Frame = {
    type: 'request',
    id: 1,
    budgetMs: 1000,
    time: 0,
    trace: null,
    request: { type: 'handoff', pendingBytes: 1 },
  }
  switch (random.integer(0, 7)) {
    case 0:
      return [random.bytes(random.integer(1, 3000))]
    case 1:
      return [Buffer.of(255, 255, 255, 255), random.bytes(100)]
    case 2:
      return [framed(request)]
    case 3:
      return [framed(hello), framed(proof), framed(request)]
    case 4:
      return [framed(hello).subarray(0, random.integer(1, 60))]
    case 5:
      return [framed(hello), framed(hello)]
    default:
      return [corrupted(random, framed(hello)), corrupted(random, framed(proof))]
  }
}

function framed(frame: Frame): Uint8Array {
  const body = encodeFrame(frame)
  const head = Buffer.alloc(HEAD_BYTES)
  const length = CHECK_BYTES + body.length
  head.writeUInt32LE(crc32(body), head.writeUInt32LE(~length >>> 0, head.writeUInt32LE(length, 0)))
  return Buffer.concat([head, body])
}

function corrupted(random: SeededRandom, bytes: Uint8Array): Uint8Array {
  const copy = bytes.slice()
  for (let i = 0; i < 3; i++) copy[random.integer(HEAD_BYTES, copy.length)] = random.integer(0, 256)
  return copy
}
