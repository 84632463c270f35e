// Neither the fast path of reads nor batching changes a result. Each generated script is played as it is, and with
// `explain`, which skips the fast path: once in batches and once in single messages. Outcome, receipt and stored state
// must be equal.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { EMPTY_CONTEXT } from '../../../src/core/causality/context-token.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { hybridFromMs } from '../../../src/core/causality/hybrid-clock.ts'
import type { KeyState } from '../../../src/core/causality/key-state.ts'
import { DEFAULT_BUCKET } from '../../../src/core/membership/bucket-settings.ts'
import { A, B, NOW_MS, version, write } from '../replica/memory-primary.ts'
import { IS_RELEASE } from '../../suites.ts'
import { MEMBERS, type MemberScript, play, type Played, type Script } from './scripted-replicas.ts'

const RUNS = Number(process.env['QUORATE_FAST_PATH_RUNS'] ?? (IS_RELEASE ? 500 : 200))

function written(actor: string, counter: number, text: string | null, atMs: number, ttlMs?: number): KeyState {
  const earlier = Array.from({ length: counter - 1 }, (_, at) => ({ actor, counter: at + 1 }))
  const times = { timestamp: hybridFromMs(NOW_MS + atMs), expiresAtMs: ttlMs ? NOW_MS + atMs + ttlMs : null }
  return write({ ...version({ actor, counter }, text), ...times }, DotSet.of(...earlier))
}

const EXPIRED = written(B, 2, 'expired', -600, 100)
/** Each write supersedes the earlier ones of its actor, and is concurrent with those of the other. */
const WRITES = [
  written(A, 1, 'first', -900),
  written(A, 2, 'expires later', -700, 5000),
  written(A, 3, null, -500),
  written(B, 1, 'concurrent', -800),
  EXPIRED,
  written(B, 3, 'from a clock that is ahead', 200),
]

const holds = fc.subarray(WRITES, { maxLength: 3 })
const mostly = <T>(usual: T, other: fc.Arbitrary<T>): fc.Arbitrary<T> =>
  fc.oneof({ weight: 3, arbitrary: fc.constant(usual) }, other)

const FAULTS = ['unreachable', 'refuses', 'fails', 'loses-replies', 'bootstrapping', 'resyncing'] as const

const member = fc.record({
  differs: mostly<KeyState[] | null>(null, holds),
  behaviour: mostly<MemberScript['behaviour']>('answers', fc.constantFrom(...FAULTS)),
  // The hedge delay is 100 ms, and the timeout 1000 ms.
  readyMs: fc.constantFrom(10, 10, 20, 20, 30, 30, 150, 600, 5000),
  level: mostly(2, fc.constant(1)),
})

const script: fc.Arbitrary<Script> = fc
  .record({
    settings: fc.record({
      conflict: fc.constantFrom('lww' as const, 'siblings' as const),
      durability: fc.constantFrom('durable' as const, 'memory' as const),
      sloppy: fc.boolean(),
      r: mostly(2, fc.constantFrom(1, 3)),
      w: mostly(2, fc.constantFrom(1, 3)),
    }),
    common: holds,
    members: fc.array(member, { minLength: MEMBERS.length, maxLength: MEMBERS.length }),
    self: fc.constantFrom(...MEMBERS),
    readAllRate: fc.constantFrom(0, 1),
    unwritable: mostly<string[]>([], fc.subarray(MEMBERS)),
    catchingUp: mostly<string[]>([], fc.subarray(MEMBERS)),
  })
  .map(({ settings, common, members, ...rest }) => ({
    ...rest,
    settings: { ...DEFAULT_BUCKET, ...settings },
    // No two members answer at the same time.
    members: members.map(({ differs, readyMs, ...one }, at) => ({
      ...one,
      holds: differs ?? common,
      readyMs: readyMs + at + 1,
    })),
  }))

const OPTIONS = { bucket: 'b', key: 'k0', timeoutMs: 1000 }

/** Leaves out the explanation, the order of a failure's replicas, and what a caller that ignores contexts need not get. */
function comparable({ outcome, stored }: Played, ignoresContext: boolean, withSeen = true): unknown {
  const ignored = ignoresContext && { context: null, etag: null }
  const replicas = 'replicas' in outcome ? outcome.replicas.map(({ node, answer }) => `${node} ${answer}`).sort() : []
  const result = { outcome: { ...outcome, ...ignored, replicas, explain: null }, stored }
  // `toEqual` does not see the private fields of a dot set.
  return JSON.parse(
    JSON.stringify(result, (_, value: unknown) => (value instanceof DotSet ? withSeen && String(value) : value)),
  )
}

/** `isPipelined`: the key is the first of two items in a call that ignores contexts, as from the Redis port. */
async function playEveryWay(given: Script, request: Parameters<typeof play>[1], isPipelined: boolean): Promise<Played> {
  const ignoresContext = isPipelined && given.settings.conflict === 'lww'
  const items = ignoresContext && { items: [request.options, { ...request.options, key: 'k1' }] }
  const asked = (explain: boolean): typeof request =>
    ({ ...request, ...items, options: { ...request.options, ignoresContext, explain } }) as typeof request
  const opened = await play(given, asked(false), 1)
  const full = await play(given, asked(true), 1)
  expect(full.tookFastPath).toBe(false)
  expect(comparable(opened, ignoresContext)).toEqual(comparable(full, ignoresContext))
  // A stale replica takes a touch only after the read's repair, which a single message may overtake.
  if (request.method === 'touch') return opened
  // A replica with the expected dot does not tell a batched read which superseded dots it has seen besides.
  const withSeen = request.method === 'put'
  const single = await play(given, asked(true), Infinity)
  expect(comparable(opened, ignoresContext, withSeen)).toEqual(comparable(single, ignoresContext, withSeen))
  return opened
}

function endsOf(results: readonly Played[]): string[] {
  return [...new Set(results.map(({ outcome }) => `${outcome.type} ${outcome.receipt.guarantee}`))]
}

test('a read that begins on the fast path ends like a full round', async () => {
  const results: Played[] = []
  await fc.assert(
    fc.property(script, fc.boolean(), async (given, isPipelined) => {
      results.push(await playEveryWay(given, { method: 'get', options: OPTIONS }, isPipelined))
    }),
    { numRuns: RUNS },
  )
  const opened = results.filter(({ tookFastPath }) => tookFastPath)
  expect(opened.length).toBeGreaterThan(results.length / 2)
  expect(endsOf(opened)).toEqual(
    expect.arrayContaining(['found strict', 'found eventual', 'not-found strict', 'quorum-not-met eventual']),
  )
})

test('a read of all replicas repairs a stale one after its hand-over, even if another is unreachable', async () => {
  const empty = { holds: [], behaviour: 'answers', readyMs: 10, level: 2 } as const
  const members = [{ ...empty, holds: [EXPIRED] }, empty, empty, { ...empty, behaviour: 'unreachable' }] as const
  const given = { settings: { ...DEFAULT_BUCKET, r: 1 }, members, self: 'w', readAllRate: 1 }
  expect((await playEveryWay(given, { method: 'get', options: OPTIONS }, false)).tookFastPath).toBe(true)
})

test('a write that reads first ends the same after the fast path, in batches and alone', async () => {
  const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from('new') }
  const extras = fc.constantFrom(
    { context: 'latest' as const },
    { precondition: { type: 'none' } as const },
    { idempotencyKey: 'once' },
  )
  const results: Played[] = []
  await fc.assert(
    fc.property(script, extras, async (given, extra) => {
      const settings = { ...given.settings, conflict: 'siblings' as const }
      const options = { ...OPTIONS, content, ...extra }
      results.push(await playEveryWay({ ...given, settings }, { method: 'put', options }, false))
    }),
    { numRuns: RUNS },
  )
  expect(endsOf(results)).toEqual(expect.arrayContaining(['stored strict', 'precondition-failed strict']))
})

test.for([
  ['delete', 'deleted strict'],
  ['touch', 'touched strict'],
] as const)('a %s ends the same after the fast path', async ([method, end]) => {
  const results: Played[] = []
  await fc.assert(
    fc.property(script, async (given) => {
      results.push(await playEveryWay(given, { method, options: { ...OPTIONS, ttlMs: 3000 } }, false))
    }),
    { numRuns: RUNS },
  )
  expect(endsOf(results)).toContain(end)
})

test('a write ends the same in batches and alone', async () => {
  const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from('new') }
  const contexts = WRITES.map(({ seen, versions }) => ({ ...EMPTY_CONTEXT, seen, timestamp: versions[0]!.timestamp }))
  const extras = fc.record({ context: fc.constantFrom(...contexts), ttlMs: fc.constant(3000) }, { requiredKeys: [] })
  const results: Played[] = []
  await fc.assert(
    fc.property(script, extras, fc.boolean(), async (given, extra, isPipelined) => {
      const options = { ...OPTIONS, content, ...extra }
      results.push(await playEveryWay(given, { method: 'put', options }, isPipelined))
    }),
    { numRuns: RUNS },
  )
  expect(endsOf(results)).toEqual(
    expect.arrayContaining(['stored strict', 'stored eventual', 'quorum-not-met eventual']),
  )
})
