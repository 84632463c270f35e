// Which scheme and which certificate names the client uses for members, while only some of them serve HTTPS.

import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import type { Duplex } from 'node:stream'
import { beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { type ClientOptions, createClient } from '../../../src/clients/client/index.ts'
import { fingerprintOf } from '../../../src/clients/client/routing/probes.ts'
import { issue, type KeyPair, newAuthority } from '../../../scripts/harness/certificates.ts'

const IDENTITY = { id: 'cluster', clusterFingerprint: fingerprintOf('cluster') }
let authority: KeyPair
beforeAll(async () => {
  authority = await newAuthority()
})

/** Two members that answer every request with the member list. Only `moved` serves HTTPS. */
async function halfMoved(pair: KeyPair) {
  const members: object[] = []
  const asked = { plain: 0, handshakes: 0 }
  const start = async (name: 'plain' | 'moved'): Promise<string> => {
    const respond: RequestListener = (_request, response) => {
      if (name === 'plain') asked.plain++
      response.end(JSON.stringify({ ...IDENTITY, members }))
    }
    const server = name === 'moved' ? createSecureServer(pair, respond) : createServer(respond)
    if (name === 'plain')
      server.on('clientError', (error: NodeJS.ErrnoException, socket: Duplex) => {
        if (error.code?.startsWith('HPE_')) asked.handshakes++
        socket.destroy()
      })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => server.close().closeAllConnections())
    return `${name === 'moved' ? 'https' : 'http'}://127.0.0.1:${(server.address() as AddressInfo).port}`
  }
  const urls = { seed: await start('plain'), plain: await start('plain'), moved: await start('moved') }
  for (const name of ['plain', 'moved'] as const)
    members.push({ name, clientAddress: new URL(urls[name]).host, clientUrl: urls[name] })
  return { ...urls, asked }
}

function open(url: string, options: ClientOptions = {}) {
  const db = createClient(url, { ca: authority.cert, timeout: '20s', ...options })
  onTestFinished(() => db.close())
  return async (node: string): Promise<string> => (await db.request('GET', '/healthz', { node })).url
}

test('a client with a plain URL follows a member to HTTPS, and keeps the members that have not moved', async () => {
  const { seed, plain, moved, asked } = await halfMoved(await issue(authority))
  const urlOf = open(seed)
  // The client has read the member list through HTTPS once this succeeds.
  await vi.waitFor(async () => expect(await urlOf('moved')).toBe(moved))
  await vi.waitFor(async () => expect(await urlOf('plain')).toBe(plain))
  expect(asked.handshakes).toBe(0)
})

test('a client with only an HTTPS URL never uses plain HTTP', async () => {
  const { moved, asked } = await halfMoved(await issue(authority))
  const urlOf = open(moved)
  await expect(urlOf('plain')).rejects.toMatchObject({ name: 'UnavailableError' })
  expect(asked.plain).toBe(0)
})

test('tlsName accepts a certificate for another host', async () => {
  const extensions = [{ name: 'subjectAltName' as const, altNames: [{ type: 2 as const, value: 'db.example' }] }]
  const { moved } = await halfMoved(await issue(authority, { extensions }))
  const refused = { cause: { code: 'ERR_TLS_CERT_ALTNAME_INVALID' } }
  await expect(open(moved, { discover: false, tlsName: 'other.example' })(moved)).rejects.toMatchObject(refused)
  expect(await open(moved, { tlsName: 'db.example' })('moved')).toBe(moved)
  expect(() => open(moved, { tlsName: '' })).toThrow('tlsName must be a host name')
})

test('a certificate for an IPv6 address is accepted from that seed, from its members and as tlsName', async (context) => {
  const extensions = [{ name: 'subjectAltName' as const, altNames: [{ type: 7 as const, ip: '::1' }] }]
  const pair = await issue(authority, { extensions })
  const { moved } = await halfMoved(pair)
  // The command line passes the host name of a URL, with its brackets.
  expect(await open(moved, { discover: false, tlsName: '[::1]' })(moved)).toBe(moved)

  const members = [{ name: 'moved', clientAddress: new URL(moved).host, clientUrl: moved }]
  const server = createSecureServer(pair, (_request, response) =>
    response.end(JSON.stringify({ ...IDENTITY, members })),
  )
  await once(server.listen(0, '::1'), 'listening').catch(() => context.skip('this machine has no IPv6 loopback'))
  onTestFinished(() => server.close().closeAllConnections())
  const seed = `https://[::1]:${(server.address() as AddressInfo).port}`
  const urlOf = open(seed)
  expect([await urlOf(seed), await urlOf('moved')]).toEqual([seed, moved])
})
