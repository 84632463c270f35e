// The real transport's errors, as a node explains them for an address of --join or of a member.

import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { freeBasePort } from '../../../scripts/harness/ports.ts'
import { PeerLinks } from '../../../src/dynamo/link/links.ts'
import { OsRandom } from '../../../src/server/io/os-random.ts'
import { endOfIteration, SystemClock } from '../../../src/server/io/system-clock.ts'
import { SocketTransport } from '../../../src/server/io/socket-transport.ts'
import { connectProblem, UNRESOLVED } from '../../../src/dynamo/link/join-problems.ts'
import { FRAME_CODEC } from '../../../src/server/node/peer-protocol.ts'
import { recordingLogger } from '../../helpers/recording-logger.ts'
import { socketHooks } from './socket-hooks.ts'

vi.mock('node:dns/promises', () => ({ lookup: vi.fn() }))

test.each([
  ['HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n', 'answers HTTP like a client port'],
  ['-ERR unknown command\r\n', 'is not a Quorate peer port'],
])('a port that answers %j is named as misconfigured', async (response, words) => {
  await using server = createServer((socket) => socket.on('error', () => {}).once('data', () => socket.end(response)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const problem = await new SocketTransport().connect(address, 30_000).catch(connectProblem)
  expect(problem).toEqual({ text: expect.stringContaining(words) as string, isMisconfigured: true })
})

test.each(['ENOTFOUND', 'EAI_AGAIN'])('a lookup that fails with %s is named as such', async (code) => {
  vi.mocked(lookup).mockRejectedValue(Object.assign(new Error(code), { code }))
  expect(await new SocketTransport().connect('db1.invalid:7481', 30_000).catch(connectProblem)).toBe(UNRESOLVED)
})

test('a lookup that outlasts the dial is not blamed on the network', async () => {
  vi.mocked(lookup).mockReturnValue(new Promise(() => {}))
  expect(await new SocketTransport().connect('db1.invalid:7481', 10).catch(connectProblem)).toBe(UNRESOLVED)
})

test('a node whose only seed is its own address recognizes itself, so that it can admit the other founders', async () => {
  const address = `127.0.0.1:${await freeBasePort(1)}`
  const links = new PeerLinks({
    codec: FRAME_CODEC,
    clock: new SystemClock(),
    random: new OsRandom(),
    transport: new SocketTransport(),
    logger: recordingLogger(),
    listenAddress: address,
    seeds: [address],
    secrets: [],
    schedule: endOfIteration,
  })
  links.attach(socketHooks('founder', links, new Map()))
  await links.start()
  onTestFinished(() => links.close())
  await vi.waitUntil(() => links.dialing.haveBeenTried)
  expect(links.dialing.problems).toEqual([expect.stringContaining("is this node's own address")])
  expect(links.dialing.haveAllAnswered).toBe(true)
})
