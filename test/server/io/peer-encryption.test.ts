// Encrypted links over real sockets. A transport without secrets negotiates like a node that cannot encrypt.

import { once } from 'node:events'
import { type AddressInfo, connect, createServer as createTcpServer } from 'node:net'
import { createServer } from 'node:tls'
import { expect, onTestFinished, test, vi } from 'vitest'
import { OsRandom } from '../../../src/server/io/os-random.ts'
import { acceptTls, connectTls, presharedKeyOf } from '../../../src/server/io/peer-encryption.ts'
import { SocketTransport } from '../../../src/server/io/socket-transport.ts'
import { SystemClock } from '../../../src/server/io/system-clock.ts'
import { PeerLinks } from '../../../src/dynamo/link/links.ts'
import type { LinkSettings } from '../../../src/dynamo/link/settings.ts'
import { issue, newAuthority } from '../../../scripts/harness/certificates.ts'
import { FRAME_CODEC } from '../../../src/server/node/peer-protocol.ts'
import { stored, write } from '../../dynamo/link/two-nodes.ts'
import { recordingLogger } from '../../helpers/recording-logger.ts'
import { recordingProxy } from '../../helpers/recording-proxy.ts'
import { socketHooks } from './socket-hooks.ts'

const WITHIN_MS = 20_000
const PAYLOAD = 'a value that must not be seen. '.repeat(10_000)

interface Side {
  readonly secrets: readonly string[]
  readonly mode?: 'unable' | 'required'
  readonly settings?: Partial<LinkSettings>
}

/** Starts two nodes. Only `dialer` knows the other's address, which leads through a proxy. */
async function pair(dialing: Side, accepting: Side, alter?: (text: string) => string) {
  const start = async (name: string, { secrets, mode, settings }: Side, seeds: string[]) => {
    const logger = recordingLogger()
    const transport = new SocketTransport(64, {
      secrets: mode === 'unable' ? [] : secrets,
      isRequired: mode === 'required',
    })
    const timeouts = { connectTimeoutMs: WITHIN_MS, greetingTimeoutMs: WITHIN_MS, failureTimeoutMs: WITHIN_MS }
    const links = new PeerLinks({
      codec: FRAME_CODEC,
      clock: new SystemClock(),
      random: new OsRandom(),
      transport,
      logger,
      listenAddress: '127.0.0.1:0',
      seeds,
      secrets,
      settings: { ...timeouts, ...settings },
    })
    links.attach(socketHooks(name, links, new Map()))
    await links.start()
    onTestFinished(() => links.close())
    return { links, logger }
  }
  const acceptor = await start('acceptor', accepting, [])
  const proxy = await recordingProxy(() => Number(acceptor.links.address.split(':')[1]), alter)
  onTestFinished(() => proxy.close())
  return { acceptor, proxy, dialer: await start('dialer', dialing, [`127.0.0.1:${proxy.port}`]) }
}

test.each<[string, Side, Side, boolean]>([
  ['one secret', { secrets: ['old'] }, { secrets: ['old'], mode: 'required' }, true],
  ['the first round of a rotation', { secrets: ['old'] }, { secrets: ['old', 'new'] }, true],
  ['the second round', { secrets: ['new', 'old'], mode: 'required' }, { secrets: ['old', 'new'] }, true],
  ['the third round', { secrets: ['new'] }, { secrets: ['new', 'old'] }, true],
  ['a dialer that cannot encrypt', { secrets: ['old'], mode: 'unable' }, { secrets: ['old'] }, false],
  ['an acceptor that cannot encrypt', { secrets: ['old'] }, { secrets: ['old'], mode: 'unable' }, false],
  ['the first step of a rollout, dialing', { secrets: ['', 'new'] }, { secrets: [] }, false],
  ['the first step, accepting', { secrets: [] }, { secrets: ['', 'new'] }, false],
  ['the second step, dialing', { secrets: ['new', ''] }, { secrets: ['', 'new'] }, true],
  ['the second step, accepting', { secrets: ['', 'new'] }, { secrets: ['new', ''] }, false],
  ['the third step', { secrets: ['new', ''] }, { secrets: ['new'], mode: 'required' }, true],
  ['no secret', { secrets: [] }, { secrets: [] }, false],
])('nodes link with %s', async (_, dialing, accepting, isEncrypted) => {
  const { dialer, acceptor, proxy } = await pair(dialing, accepting)
  await vi.waitUntil(() => dialer.links.reachable('acceptor') && acceptor.links.reachable('dialer'))
  const { reply } = await dialer.links.request('acceptor', write({ keyState: Buffer.from(PAYLOAD) }), {
    budgetMs: WITHIN_MS,
  })
  expect(reply).toEqual(stored(PAYLOAD.length))
  expect([dialer.links.isEncrypted('acceptor'), acceptor.links.isEncrypted('dialer')]).toEqual([
    isEncrypted,
    isEncrypted,
  ])
  for (const text of ['must not be seen', 'storage-of-dialer'])
    expect(proxy.recording().includes(text)).toBe(!isEncrypted)
})

test.each<[string, Side, Side, string | null, string | null]>([
  ['different secrets', { secrets: ['a'] }, { secrets: ['b'] }, 'the secrets differ', 'the secrets differ'],
  [
    'a dialer without a secret',
    { secrets: [] },
    { secrets: ['b'], mode: 'required' },
    'the secrets differ',
    '--peer-encryption required',
  ],
  ['an acceptor without a secret', { secrets: ['a'] }, { secrets: [] }, 'the secrets differ', 'the secrets differ'],
  [
    'plain text from the dialer',
    { secrets: ['a'], mode: 'unable' },
    { secrets: ['a'], mode: 'required' },
    null,
    '--peer-encryption required',
  ],
  [
    'plain text from the acceptor',
    { secrets: ['a'], mode: 'required' },
    { secrets: ['a'], mode: 'unable' },
    '--peer-encryption required',
    null,
  ],
])('nodes refuse %s, and log why', async (_, dialing, accepting, ofDialer, ofAcceptor) => {
  const { dialer, acceptor } = await pair(dialing, accepting)
  if (ofDialer !== null) await vi.waitUntil(() => dialer.links.dialing.problems.join().includes(ofDialer))
  if (ofAcceptor !== null) await vi.waitUntil(() => acceptor.logger.text().includes(ofAcceptor))
  expect([dialer.links.counters.opened, acceptor.links.counters.opened]).toEqual([0, 0])
})

test('two nodes that encrypt do not link in plain text when the offer is lost on the way', async () => {
  const side = { secrets: ['a'] }
  const { dialer, acceptor } = await pair(side, side, (text) => text.replace(/quorate-encryption: \w+\r\n/, ''))
  await vi.waitUntil(() => [dialer, acceptor].every(({ logger }) => logger.text().includes('both nodes encrypt')))
  expect([dialer.links.counters.opened, acceptor.links.counters.opened]).toEqual([0, 0])
})

test.each(['dialer', 'acceptor'] as const)('a link gets new keys when only the %s sends much', async (name) => {
  const side = { secrets: ['a'], settings: { recordsMax: 4000, heartbeatMs: 20 } }
  const nodes = await pair(side, side)
  const { dialer, acceptor } = nodes
  await vi.waitUntil(() => dialer.links.reachable('acceptor') && acceptor.links.reachable('dialer'))
  const request = write({ keyState: Buffer.from(PAYLOAD) })
  let bytes = 0
  while (dialer.links.counters.opened < 3) {
    await nodes[name].links.request(name === 'dialer' ? 'acceptor' : 'dialer', request, { budgetMs: WITHIN_MS })
    bytes += PAYLOAD.length
    // Each record holds at most 16 KiB.
    expect(bytes / 2 ** 14).toBeLessThan(dialer.links.counters.opened * side.settings.recordsMax)
  }
  expect(dialer.links.isEncrypted('acceptor')).toBe(true)
  expect(dialer.logger.text() + acceptor.logger.text()).not.toContain('peer link lost')
})

test('the id of a key is no substitute for the key', async () => {
  const key = presharedKeyOf('a')
  const accepted = Promise.withResolvers<unknown>()
  const server = createTcpServer((socket) => accepted.resolve(acceptTls(socket, key, WITHIN_MS)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1')
  await once(socket, 'connect')
  const ends = await Promise.allSettled([connectTls(socket, { ...presharedKeyOf('b'), id: key.id }), accepted.promise])
  expect(ends.map(({ status }) => status)).toEqual(['rejected', 'rejected'])
})

test('a certificate is no substitute for the key', async () => {
  const server = createServer(await issue(await newAuthority()))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1')
  await once(socket, 'connect')
  await expect(connectTls(socket, presharedKeyOf('a'))).rejects.toThrow('certificate')
})
