// Scopes, the audit log, and the rule that no operation of the service reaches the coordinator unauthorized.

import { expect, test, vi } from 'vitest'
import { AccessControl, ANONYMOUS } from '../../../src/server/service/access-control.ts'
import { AUDIT_KINDS, AUDIT_WINDOW_MS, AuditLog } from '../../../src/server/service/audit-log.ts'
import { KvService } from '../../../src/server/service/kv-service.ts'
import { METHODS } from '../../../src/server/service/methods.ts'
import { SERVICE_LIMITS } from '../../../src/server/service/limits.ts'
import { isScope, Scopes } from '../../../src/server/service/scopes.ts'
import { startNode } from '../http/in-memory-node.ts'
import { recordingLogger } from '../../helpers/recording-logger.ts'

function setUp() {
  const logger = recordingLogger()
  const clock = { ms: 0 }
  const access = new AccessControl((token) => `#${token}`, new AuditLog(logger, () => clock.ms))
  access.setTokens([
    { name: 'app', hash: '#a', scopes: ['write:carts'] },
    { name: 'ops', hash: '#o', scopes: ['admin'] },
  ])
  return { logger, clock, access }
}

test.each<[string, string[], string[]]>([
  ['carts', ['carts'], ['cart', 'carts2', 'Carts', 'xcarts']],
  ['*', ['a', 'a/b', 'line\nbreak', '*'], []],
  ['app-*', ['app-', 'app-x'], ['app', 'my-app-x']],
  ['*-eu', ['a-eu'], ['a-eu-1']],
  ['a*a', ['aa', 'aba'], ['a']],
  ['a*b*b', ['abb', 'axbxbxb'], ['ab']],
  ['a.c?[x]', ['a.c?[x]'], ['abc?[x]', 'a.cdx']],
  ['a:b', ['a:b'], ['a', 'b']],
  [`${'*a'.repeat(100)}b`, [`${'a'.repeat(200)}b`], ['a'.repeat(255)]],
])('the glob %.20s', (glob, covered, others) => {
  const scopes = new Scopes([`read:${glob}`])
  expect([...covered, ...others].filter((bucket) => scopes.grant('read', bucket))).toEqual(covered)
  expect(covered.filter((bucket) => scopes.grant('write', bucket))).toEqual([])
})

test('text that is not a scope grants nothing', () => {
  const wrong = ['', 'read', 'read:', 'Admin', 'admin:*', 'delete:x', 'read:a\nb', ' read:*']
  expect([...wrong, `read:${'x'.repeat(256)}`].filter(isScope)).toEqual([])
  for (const permission of ['read', 'write', 'monitor', 'admin'] as const)
    expect(new Scopes(wrong).grant(permission, 'x')).toBe(false)
})

test('no method of the service reaches the coordinator without a scope for the bucket', async () => {
  const { access } = setUp()
  const node = await startNode()
  const service = new KvService(node, SERVICE_LIMITS, access)
  const operations = Object.keys(METHODS) as (keyof typeof METHODS)[]
  expect(operations).toEqual(expect.arrayContaining(['get', 'put', 'delete', 'list']))
  for (const name of operations) {
    const call = (principal: object): Promise<unknown> =>
      service.call(name, { principal, bucket: 'other', key: 'k' } as never)
    expect(await call(ANONYMOUS), name).toMatchObject({ type: 'rejected', reason: 'unauthenticated' })
    expect(await call(access.authenticate('a')), name).toMatchObject({ type: 'rejected', reason: 'forbidden' })
  }
  expect(node.asked).toEqual([])
})

test('a principal that a connection keeps follows changes to its token', () => {
  const { access } = setUp()
  const principal = access.authenticate('a')
  const write = () => access.authorize(principal, 'write', { operation: 'put', bucket: 'carts' })?.reason
  expect(write()).toBeUndefined()
  access.setTokens([{ name: 'app', hash: '#a', scopes: ['read:carts'] }])
  expect(write()).toBe('forbidden')
  access.setTokens([{ name: 'app', hash: '#another', scopes: ['write:carts'] }])
  expect(write()).toBe('unauthenticated')
})

test('a flood of refusals is counted, and hides no other line', () => {
  const { access, logger, clock } = setUp()
  const call = { operation: 'POST /v1/repair' }
  for (let i = 0; i < 1000; i++) access.authorize(access.authenticate(`guess ${i}`), 'admin', call)
  expect(logger.lines.splice(0)).toHaveLength(AUDIT_KINDS.refused.linesMax)
  access.authorize(access.authenticate('a'), 'admin', call)
  access.audit.write('administrative', { ...call, tokenName: 'ops', status: 200 })
  clock.ms += AUDIT_WINDOW_MS
  access.authorize(ANONYMOUS, 'admin', call)
  expect(logger.lines).toMatchObject([
    { level: 'warn', audit: 'refused', tokenName: 'app', ...call },
    { level: 'info', audit: 'administrative', tokenName: 'ops', ...call },
    { audit: 'refused', tokenName: null, suppressed: 1000 - AUDIT_KINDS.refused.linesMax },
  ])
})

test('a principal that may only read asks for no lease, and cannot renew one', async () => {
  const { access } = setUp()
  access.setTokens([
    { name: 'app', hash: '#a', scopes: ['write:pages'] },
    { name: 'reader', hash: '#r', scopes: ['read:pages'] },
  ])
  const node = await startNode()
  const leaseRead = vi.spyOn(node.coordinator, 'leaseRead')
  const service = new KvService(node, SERVICE_LIMITS, access)
  const by = (token: string) => ({ principal: access.authenticate(token), bucket: 'pages', key: 'k', leaseMs: 1000 })
  for (const token of ['a', 'r']) await service.leaseRead(by(token))
  expect(leaseRead.mock.calls.map(([options]) => options.leaseMs)).toEqual([1000, null])
  expect(await service.call('renewLease', { ...by('r'), leaseToken: 'any' })).toMatchObject({ reason: 'forbidden' })
})
