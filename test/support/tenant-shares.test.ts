// The rule by which tokens with a rate share a pool, and the pools that can be tested without a node.

import { hash } from 'node:crypto'
import { expect, onTestFinished, test, vi } from 'vitest'
import { AWAITED_KEYS_MAX, LeaseWaiters } from '../../src/extensions/cache/lease-waiters.ts'
import { IDLE_MS, OPEN_SNAPSHOTS_MAX } from '../../src/extensions/snapshots/limits.ts'
import { Rounds } from '../../src/extensions/snapshots/rounds.ts'
import { partsToEvictForSlot, partToEvictForMemory } from '../../src/extensions/snapshots/snapshot-eviction.ts'
import { SystemClock } from '../../src/server/io/system-clock.ts'
import {
  OVERRUN_MS_MAX,
  OVERRUN_TIME_SHARE,
  SCRIPT_RUN_MS,
  SCRIPTS_MAX,
  TENANT_SCRIPTS_IDLE_MS,
} from '../../src/server/resp/limits.ts'
import { ScriptCache } from '../../src/server/resp/script-cache.ts'
import { ScriptOverruns } from '../../src/server/resp/script-overruns.ts'
import { type Tenant, TenantShares } from '../../src/support/tenant-shares.ts'

const times = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at))

test('each greedy tenant leaves room for the next, and all together leave a quarter', () => {
  const shares = new TenantShares(256)
  const held = times(40, (at) => {
    while (shares.hasRoom(`t${at}`)) shares.take(`t${at}`)
    return shares.heldBy(`t${at}`)
  })
  expect(held.slice(0, 4)).toEqual([64, 43, 29, 19])
  expect(held.reduce((sum, one) => sum + one)).toBe(192)
  expect(shares.hasRoom(undefined)).toBe(true)
  shares.release('t0', 64)
  expect(shares.hasRoom('t39')).toBe(true)
  // Other callers have left little.
  expect([shares.hasRoom('t3'), shares.hasRoom('t3', 38)]).toEqual([true, false])
})

test('a tenant’s lease waits leave keys for others', () => {
  const waiters = new LeaseWaiters({ clock: new SystemClock(), isReady: () => false })
  const waits = (key: string, tenant: Tenant): boolean =>
    waiters.wait(key, async () => true, 0, new AbortController().signal, tenant) !== null
  expect(times(AWAITED_KEYS_MAX, (at) => waits(`${at}`, 'acme')).filter(Boolean)).toHaveLength(AWAITED_KEYS_MAX / 4)
  expect([waits('0', 'acme'), waits('a', 'globex'), waits('b', undefined)]).toEqual([true, true, true])
})

const part = (tenant: Tenant, bytes = 0, usedAt = IDLE_MS, wasRead = true) => ({
  ...{ request: { buckets: ['b'], tenant }, state: { bytes } },
  ...{ usedAt, wasRead },
})

test('a tenant at its share of snapshots evicts only its own idle one', () => {
  const parts = [part(undefined, 0, -1), ...times(OPEN_SNAPSHOTS_MAX / 4 - 1, () => part('acme'))]
  const evicted = (last: ReturnType<typeof part>, tenant: Tenant) =>
    partsToEvictForSlot([...parts, last], part(tenant).request, IDLE_MS)
  expect(evicted(part('acme'), 'acme')).toBe('token-share')
  expect(evicted(part('acme'), 'globex')).toEqual([])
  expect(evicted(part('acme', 0, 0), 'acme')).toEqual([part('acme', 0, 0)])
})

test('a tenant beyond its share of memory loses a snapshot before a larger, unread one of another caller', () => {
  const backup = part(undefined, 400, IDLE_MS, false)
  const parts = [backup, part('globex', 110), ...times(5, () => part('acme', 100))]
  expect(partToEvictForMemory(parts, 1000, IDLE_MS).request.tenant).toBe('acme')
  expect(partToEvictForMemory([backup, part('acme', 10)], 400, IDLE_MS)).toBe(backup)
})

test('a snapshot does not wait behind a tenant’s queue of them', async () => {
  const stopping = new AbortController()
  onTestFinished(() => stopping.abort())
  const rounds = new Rounds({ clock: new SystemClock(), stopping: stopping.signal, background: () => {} })
  const started: Tenant[] = []
  const join = (tenant: Tenant) => rounds.join(60_000, async () => started.push(tenant), tenant)
  await Promise.all([...times(40, () => join('acme')), join(undefined)])
  // The first request has a round to itself.
  expect(started.indexOf(undefined)).toBe(1 + 4)
})

test('a tenant neither evicts nor flushes the scripts of others, even those that it has used', async () => {
  const cache = new ScriptCache(async () => null)
  const add = (text: string, tenant: Tenant): void => cache.add(Buffer.from(text), undefined, tenant)
  const has = (text: string): boolean => cache.get(hash('sha1', text)) !== undefined
  add('of ops', undefined)
  for (const tenant of ['globex', 'acme']) add('of globex', tenant)
  for (let at = 0; at <= SCRIPTS_MAX; at++) add(`${at}`, 'acme')
  expect(cache.size).toBe(SCRIPTS_MAX / 4 + 2)
  for (let at = 0; at < 40; at++) cache.add(Buffer.alloc(1 << 20), `large ${at}`, 'acme')
  expect(cache.size).toBe(8 + 2)
  add('of ops', 'acme')
  await cache.everywhere('flush', 'acme')
  expect([cache.size, has('of ops'), has('of globex')]).toEqual([2, true, true])
  await cache.everywhere('flush', undefined)
  expect(cache.size).toBe(0)
})

test('a tenant that has used no script for a day gives way to one that needs the room', () => {
  const now = vi.spyOn(performance, 'now').mockReturnValue(0)
  onTestFinished(() => now.mockRestore())
  const cache = new ScriptCache(async () => null)
  const fill = (tenant: string) => times(SCRIPTS_MAX / 4, (at) => cache.add(Buffer.alloc(1), tenant + at, tenant))
  fill('revoked')
  now.mockReturnValue(TENANT_SCRIPTS_IDLE_MS + 1)
  fill('acme')
  expect([cache.get('revoked0'), cache.get('acme0')]).toEqual([undefined, Buffer.alloc(1)])
})

test.each([1, 3])('%i tenants with ever new slow scripts get only their share of the time together', (tenants) => {
  let nowMs = 0
  let overrunMs = 0
  const overruns = new ScriptOverruns(() => nowMs)
  for (let at = 0; nowMs < 36_000_000; at++, nowMs += 1000) {
    if (overruns.waitMs(`t${at % tenants}`, `${at}`) > 0) continue
    overruns.count(`t${at % tenants}`, `${at}`, SCRIPT_RUN_MS + 250)
    overrunMs += 250
  }
  expect(overrunMs / nowMs / OVERRUN_TIME_SHARE).toBeCloseTo(1, 1)
})

test('a slow script may run again after the time that its refusal names, and quick ones meanwhile', () => {
  let nowMs = 0
  const overruns = new ScriptOverruns(() => nowMs)
  overruns.count('acme', 'slow', SCRIPT_RUN_MS + OVERRUN_MS_MAX.slow + 50)
  expect([overruns.waitMs('acme', 'quick'), overruns.waitMs('globex', 'slow')]).toEqual([0, 0])
  expect((nowMs = overruns.waitMs('acme', 'slow'))).toBe(10_000)
  expect(overruns.waitMs('acme', 'slow')).toBe(0)
})

test('one late run does not make a lock’s script slow, but a series of them does', () => {
  const overruns = new ScriptOverruns(() => 0)
  overruns.count('acme', 'slow', 310)
  overruns.count('acme', 'lock', 40)
  expect(overruns.waitMs('acme', 'lock')).toBe(0)
  for (let run = 0; run < 3; run++) overruns.count('acme', 'lock', 40)
  expect(overruns.waitMs('acme', 'lock')).toBeGreaterThan(0)
})
