// The errors of a client whose TLS handshake fails.

import { once } from 'node:events'
import { createServer as createHttpServer, type Server } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { connect, UnavailableError } from '../../../src/clients/client/index.ts'
import { issue, newAuthority } from '../../../scripts/harness/certificates.ts'
import { transport } from './transports.ts'

async function httpsUrlOf(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return `https://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** The timeout is longer than that of the test, so the call must not wait for it. */
async function expectRefusal(url: string, discover: boolean, advice: string): Promise<void> {
  const error = await connect(url, { timeout: '1h', discover, ...transport() }).catch((error: unknown) => error)
  expect(error).toBeInstanceOf(UnavailableError)
  expect(error).toMatchObject({ code: 'unavailable', message: expect.stringContaining(advice) as unknown })
}

test.each([true, false])('an untrusted certificate names the option ca (discover: %s)', async (discover) => {
  const { cert, key } = await issue(await newAuthority(), {})
  await expectRefusal(await httpsUrlOf(createHttpsServer({ cert, key })), discover, 'in the option ca')
})

test('https to a node without TLS says to use http', async () => {
  await expectRefusal(await httpsUrlOf(createHttpServer()), true, 'does not speak TLS; use http://')
})
