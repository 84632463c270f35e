// scripts/deploy/certificate.sh, which the pages on production, Swarm and Kubernetes all use.

import { spawnSync } from 'node:child_process'
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { scratchDirectory } from '../../tools/cli/started-node.ts'

const DEPLOY = join(import.meta.dirname, '../../../scripts/deploy')

const issue = (cwd: string, ...names: string[]) =>
  spawnSync('bash', [join(DEPLOY, 'certificate.sh'), ...names], { cwd, encoding: 'utf8' })
const read = (folder: string, file: string) => new X509Certificate(readFileSync(join(folder, file)))

test('a renewed certificate has the new names and the first authority', () => {
  const folder = scratchDirectory()
  expect(issue(folder, 'db1').status).toBe(0)
  const authority = read(folder, 'ca.pem')
  expect(issue(folder, 'db1', '*.peers.example', '127.0.0.1').status).toBe(0)
  expect(read(folder, 'cert.pem').subjectAltName).toBe('DNS:db1, DNS:*.peers.example, IP Address:127.0.0.1')
  expect(read(folder, 'cert.pem').verify(authority.publicKey)).toBe(true)
  // Apple's systems refuse a certificate without the usage serverAuth (RFC 5280, section 4.2.1.12).
  expect(read(folder, 'cert.pem').keyUsage).toEqual(['1.3.6.1.5.5.7.3.1'])
  expect(statSync(join(folder, 'ca-key.pem')).mode & 0o777).toBe(0o600)
})

test('an authority in ca.crt and ca.key renews tls.crt and tls.key', () => {
  const folder = scratchDirectory()
  issue(folder, 'old')
  const names = { 'ca.pem': 'ca.crt', 'ca-key.pem': 'ca.key', 'cert.pem': 'tls.crt', 'key.pem': 'tls.key' }
  for (const [from, to] of Object.entries(names)) renameSync(join(folder, from), join(folder, to))
  const authority = read(folder, 'ca.crt')
  expect(issue(folder, 'quorate').stderr).toContain('Wrote tls.crt and tls.key')
  expect(readdirSync(folder).sort()).toEqual(Object.values(names))
  const renewed = read(folder, 'tls.crt')
  expect(renewed.subjectAltName).toBe('DNS:quorate')
  expect(renewed.verify(authority.publicKey)).toBe(true)
  expect(renewed.checkPrivateKey(createPrivateKey(readFileSync(join(folder, 'tls.key'))))).toBe(true)
})

test.each([
  ['ca.crt', 'The key of ca.crt is not here'],
  ['ca.pem', 'The key of ca.pem is not here'],
])('nothing is written beside a lone %s', (file, message) => {
  const folder = scratchDirectory()
  writeFileSync(join(folder, file), '')
  const { status, stderr } = issue(folder, 'db1')
  expect([status, readdirSync(folder)]).toEqual([2, [file]])
  expect(stderr).toContain(message)
})

test('the Swarm function adds the name of the service', () => {
  const cwd = scratchDirectory()
  const script = `source '${DEPLOY}/swarm/quorate.sh'; QUORATE_CREDENTIALS=. certificate db.example`
  expect(spawnSync('bash', ['-c', script], { cwd }).status).toBe(0)
  expect(read(cwd, 'cert.pem').subjectAltName).toBe('DNS:quorate, DNS:db.example')
})
