// What a node tells the other members about its auth file, and at which log levels it writes audit lines.

import { hash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { createLogger } from '../../../src/support/telemetry/logger.ts'
import { hashToken } from '../../../src/tools/cli/startup/auth-file.ts'
import { loadSecurity } from '../../../src/tools/cli/startup/node-security.ts'
import { recordingLogger } from '../../helpers/recording-logger.ts'
import { scratchDirectory } from './started-node.ts'

const OPS = { name: 'ops', sha256: hashToken('ops'), scopes: ['admin'] }
const APP = { name: 'app', sha256: hashToken('app'), scopes: ['read:*', 'write:carts'] }

async function load(text: string) {
  const authFile = join(scratchDirectory(), 'auth.json')
  writeFileSync(authFile, text)
  const security = await loadSecurity(
    { authFile, tlsCert: null, tlsKey: null, slowMs: 0, logLevel: 'info' },
    recordingLogger(),
    5,
  )
  onTestFinished(() => security.stop())
  return { authFile, tokens: security.tokens }
}

async function digestOf(tokens: readonly object[], indent = 0): Promise<string | null> {
  return (await load(JSON.stringify({ tokens }, null, indent))).tokens().digest
}

test('the digest depends on the tokens and their scopes, but not on their order, age or layout', async () => {
  const digest = await digestOf([OPS, APP])
  const reordered = { ...APP, scopes: APP.scopes.toReversed(), createdAt: '2026-01-01T00:00:00Z' }
  expect(await digestOf([reordered, OPS], 2)).toBe(digest)
  for (const other of [[], [OPS], [OPS, { ...APP, scopes: ['admin'] }], [OPS, { ...APP, sha256: hashToken('new') }]])
    expect([digest, null]).not.toContain(await digestOf(other))
})

test('a rate changes the digest, and tokens without one have the digest that other releases compute', async () => {
  const digest = await digestOf([OPS])
  expect(digest).toBe(hash('sha256', JSON.stringify([OPS.name, OPS.sha256, OPS.scopes]), 'base64url'))
  const rated = [await digestOf([{ ...OPS, rate: 5 }]), await digestOf([{ ...OPS, rate: 6 }])]
  expect(new Set([digest, ...rated]).size).toBe(3)
})

test('the tokens are stale while the file cannot be loaded', async () => {
  const text = JSON.stringify({ tokens: [OPS] })
  const { authFile, tokens } = await load(text)
  const { digest } = tokens()
  writeFileSync(authFile, '{')
  await expect.poll(tokens).toEqual({ digest, isStale: true })
  writeFileSync(authFile, text)
  await expect.poll(tokens).toEqual({ digest, isStale: false })
})

test.each(['info', 'warn', 'fatal', 'silent'] as const)('only silent turns the audit log off (%s)', async (level) => {
  const lines: string[] = []
  const logger = createLogger({ node: 'a', level, destination: { write: (line) => void lines.push(line) } })
  const settings = { authFile: null, tlsCert: null, tlsKey: null, slowMs: 0, logLevel: level }
  const security = await loadSecurity(settings, logger)
  const { audit } = security.access
  for (const kind of ['administrative', 'refused'] as const)
    audit.write(kind, { tokenName: null, operation: 'put', status: 200 })
  audit.deletions.add({ tokenName: null, bucket: 'orders', client: undefined }, 100, () => 1)
  security.stop()
  const kinds = lines.map((line) => (JSON.parse(line) as { audit: string }).audit)
  expect(kinds).toEqual(level === 'silent' ? [] : ['administrative', 'refused', 'deletion'])
})
