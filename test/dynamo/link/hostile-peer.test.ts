// Misbehaving clients on the peer port: whatever they send, they are disconnected and the node keeps serving.

import { describe, expect, test } from 'vitest'
import { joinFrames } from '../../../scripts/harness/peer-frames.ts'
import type { Connection } from '../../../src/support/ports/transport.ts'
import { FrameReader } from '../../../src/dynamo/link/framing.ts'
import { decodeFrame, encodeFrame } from '../../../src/server/node/peer-protocol.ts'
import { type Frame, type HelloFrame, PROTOCOL_VERSION } from '../../../src/support/protocol/messages.ts'
import { SimulatedProcess } from '../../../src/simulator/machines/simulated-process.ts'
import { stored, World, write } from './two-nodes.ts'
import type { NodeOptions, TestNode } from './two-nodes.ts'

interface UnknownPeer {
  readonly connection: Connection
  readonly heard: Frame[]
  readonly closed: () => boolean
  send(...frames: Frame[]): void
}

async function unknownPeer(world: World, to: string): Promise<UnknownPeer> {
  const process = new SimulatedProcess(world.time, 'stranger')
  const connection = await world.time.runToCompletion(
    world.network.transport('stranger', process).connect(`${to}:7481`, 1000),
  )
  const heard: Frame[] = []
  let closed = false
  const reader = new FrameReader()
  connection.onData = (bytes) => {
    reader.push(bytes)
    while (reader.advance()) heard.push(decodeFrame(reader.body))
  }
  connection.onClose = () => {
    closed = true
  }
  return {
    connection,
    heard,
    closed: () => closed,
    send: (...frames) => void connection.write(joinFrames(frames.map(encodeFrame))),
  }
}

function hello(overrides: Partial<HelloFrame> = {}): HelloFrame {
  return {
    type: 'hello',
    version: PROTOCOL_VERSION,
    name: 'stranger',
    to: null,
    storage: 's',
    peerAddress: 'stranger:7481',
    clientAddress: '',
    clusterId: null,
    clusterName: 'test',
    nonce: new Uint8Array(24).fill(9),
    table: new Uint8Array(0),
    ...overrides,
  }
}

async function alone(world: World, options: NodeOptions = {}): Promise<TestNode> {
  const node = world.node('a', options)
  await world.time.runToCompletion(node.links.start())
  return node
}

const HEARTBEAT: Frame = {
  type: 'heartbeat',
  sentAt: 1,
  echo: null,
  wall: 1,
  time: 1,
  membersDigest: '',
  settingsDigest: '',
  synced: 0,
}

describe('an unknown peer', () => {
  test.each([
    [8, { type: 'goodbye', reason: 'protocol' }],
    [9, { type: 'proof' }],
    [10, { type: 'proof' }],
  ])('of protocol version %i is answered with %o', async (version, answer) => {
    const world = new World()
    await alone(world)
    const peer = await unknownPeer(world, 'a')
    peer.send(hello({ version }))
    await world.time.runUntilCondition(() => peer.heard.length >= 2, 500)
    expect(peer.heard).toMatchObject([{ type: 'hello', version: 9 }, answer])
  })

  test.each(['replaced', 'unknown-member', 'name-taken'] as const)(
    'is ignored when it sends the goodbye reason %s without authenticating',
    async (reason) => {
      const world = new World()
      const node = await alone(world, { secrets: ['x'] })
      for (const greetings of [[], [hello()]] as const) {
        const other = await unknownPeer(world, 'a')
        other.send(...greetings, { type: 'goodbye', reason, detail: '' })
        await world.time.runFor(1000)
        expect(other.closed()).toBe(true)
      }
      expect(node.goodbyes).toEqual([])
    },
  )

  for (const [what, bytes] of [
    ['garbage', Buffer.from('GET / HTTP/1.1\r\n\r\n')],
    ['an impossible length', Buffer.from([0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0])],
    ['a frame that is not MessagePack', Buffer.from(joinFrames([Buffer.from([0xc1, 0xc1, 0xc1])]))],
    ['deep nesting', Buffer.from(joinFrames([Buffer.alloc(65_536, 0x91)]))],
    [
      'a request before the handshake',
      Buffer.from(
        joinFrames([
          encodeFrame({
            type: 'request',
            id: 1,
            budgetMs: 1,
            time: 1,
            trace: null,
            request: write(),
          }),
        ]),
      ),
    ],
  ] as const) {
    test(`that sends ${what} gets a goodbye and is closed`, async () => {
      const world = new World()
      let handled = 0
      const node = await alone(world, {
        handler: () => {
          handled++
          return stored()
        },
      })
      const peer = await unknownPeer(world, 'a')
      peer.connection.write(bytes)
      expect(await world.time.runUntilCondition(peer.closed, 500)).toBe(true)
      expect(peer.heard.at(-1)).toMatchObject({ type: 'goodbye', reason: 'protocol' })
      expect(handled).toBe(0)
      expect(node.changes).toEqual([])
    })
  }

  test('that sends nothing is closed after the handshake timeout', async () => {
    const world = new World()
    await alone(world)
    const peer = await unknownPeer(world, 'a')
    expect(await world.time.runUntilCondition(peer.closed, 1500)).toBe(false)
    expect(await world.time.runUntilCondition(peer.closed, 1500)).toBe(true)
  })

  test('is disconnected while too many handshakes are pending, and accepted again later', async () => {
    const world = new World()
    await alone(world, { settings: { greetingsMax: 3 } })
    const first = [await unknownPeer(world, 'a')]
    for (let i = 0; i < 2; i++) first.push(await unknownPeer(world, 'a'))
    const tooMany = await unknownPeer(world, 'a')
    expect(await world.time.runUntilCondition(tooMany.closed, 500)).toBe(true)
    expect(first.some((peer) => peer.closed())).toBe(false)
    await world.time.runFor(3000)
    const later = await unknownPeer(world, 'a')
    expect(await world.time.runUntilCondition(later.closed, 500)).toBe(false)
  })

  test('without the secret is not linked, even when it reflects the proof', async () => {
    const world = new World()
    const node = await alone(world, { secrets: ['secret'] })
    const peer = await unknownPeer(world, 'a')
    peer.send(hello())
    expect(await world.time.runUntilCondition(() => peer.heard.length === 2, 500)).toBe(true)
    const proof = peer.heard[1]
    expect(proof?.type).toBe('proof')
    if (proof !== undefined) peer.send(proof)
    expect(await world.time.runUntilCondition(peer.closed, 500)).toBe(true)
    expect(peer.heard.at(-1)).toMatchObject({ type: 'goodbye', reason: 'bad-secret' })
    expect(node.hellos).toEqual([])
  })

  test('that breaks the protocol after the handshake loses its link only', async () => {
    const world = new World()
    const node = await alone(world)
    const peer = await unknownPeer(world, 'a')
    peer.send(hello(), { type: 'proof', proof: new Uint8Array(0) })
    peer.send(HEARTBEAT)
    expect(await world.time.runUntilCondition(() => node.links.reachable('stranger'), 500)).toBe(true)
    peer.send(hello())
    expect(await world.time.runUntilCondition(peer.closed, 500)).toBe(true)
    expect(node.changes).toEqual(['stranger up', 'stranger down'])
    const other = await unknownPeer(world, 'a')
    expect(await world.time.runUntilCondition(() => other.heard.length > 0, 500)).toBe(true)
  })

  test('whose reply does not fit the request fails that request and its link', async () => {
    const world = new World()
    const node = await alone(world)
    const peer = await unknownPeer(world, 'a')
    peer.send(hello(), { type: 'proof', proof: new Uint8Array(0) })
    peer.send(HEARTBEAT)
    expect(await world.time.runUntilCondition(() => node.links.reachable('stranger'), 500)).toBe(true)
    const asked = node.links.request('stranger', write(), { budgetMs: 1000 })
    const outcome = asked.then(
      () => 'resolved',
      (error: unknown) => error,
    )
    expect(await world.time.runUntilCondition(() => peer.heard.some((frame) => frame.type === 'request'), 500)).toBe(
      true,
    )
    const request = peer.heard.find((frame) => frame.type === 'request')
    peer.send({
      type: 'reply',
      id: request?.type === 'request' ? request.id : 0,
      time: 1,
      reply: { type: 'handoff', bytesGranted: 1 },
    })
    expect(await world.time.runToCompletion(outcome)).toMatchObject({ code: 'protocol' })
    expect(await world.time.runUntilCondition(peer.closed, 500)).toBe(true)
  })

  test('whose request is too late to be checked for being a duplicate gets a goodbye instead of being left waiting', async () => {
    const world = new World()
    const served: string[] = []
    await alone(world, {
      handler: (_from, request) => {
        served.push(request.type === 'write' ? request.key : '')
        return stored()
      },
    })
    const peer = await unknownPeer(world, 'a')
    peer.send(hello(), { type: 'proof', proof: new Uint8Array(0) })
    const ask = (id: number): void =>
      peer.send({ type: 'request', id, budgetMs: 1000, time: 1, trace: null, request: write({ key: `${id}` }) })
    for (const id of [2, 100_000, 100_000, 3, 99_999]) ask(id)
    expect(await world.time.runUntilCondition(peer.closed, 500)).toBe(true)
    expect(served).toEqual(['2', '100000'])
    expect(peer.heard.at(-1)).toMatchObject({ type: 'goodbye', reason: 'protocol' })
  })
})
