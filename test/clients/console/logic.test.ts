// The console's decisions that need no browser: the health verdict, events, rates, value formats and scopes.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { mayRead, mayWrite } from '../../../src/clients/console/api/scopes.ts'
import type { Member, Vitals } from '../../../src/clients/console/api/types.ts'
import { fromEditable, indented, textOf, toEditable } from '../../../src/clients/console/data/bytes.ts'
import { brokenRedisRule } from '../../../src/clients/console/data/redis-types.ts'
import { fieldText, fieldValue } from '../../../src/clients/console/data/setting-fields.ts'
import { type Facts, findingsAbout, findingsOf } from '../../../src/clients/console/overview/health.ts'
import { asOf, extended, noneSeen, type Sample, watchedSpans } from '../../../src/clients/console/overview/rates.ts'
import { EVENTS_MAX, merged } from '../../../src/clients/console/state/events.ts'
import { forConsole, forPlayground, saidOnce } from '../../../src/clients/console/ui/advice.ts'
import { COLLECTION_TYPES, collectionTypeOf } from '../../../src/extensions/key-commands/model/collections.ts'
import { type Finding, finding } from '../../../src/core/findings.ts'
import { DEFAULT_BUCKET, SETTING_NAMES } from '../../../src/core/membership/bucket-settings.ts'
import { WAYS_OUT_OF_SIBLINGS } from '../../../src/server/http/errors/wording.ts'
import { fullBucketFindings } from '../../../src/server/node/status/quota-use.ts'
import { Scopes } from '../../../src/server/service/scopes.ts'

const NAMES = ['a', 'b', 'c']
const IDLE = { reads: 0, writes: 0, batches: 0, redis: 0, failed: 0, shed: 0, latency: [0, 0, 0] }
const WELL: Vitals = {
  atMs: 0,
  notReady: null,
  full: null,
  keys: 0,
  memory: { usedBytes: 1, bytesMax: 100 },
  evictableBytes: 0,
  disk: null,
  unreachable: [],
  hints: [],
  repair: { running: false, keysRepaired: 0, readRepairs: 0, oldestSyncMs: 0, error: null },
  traffic: IDLE,
}
const TIGHT = { usedBytes: 95, bytesMax: 100 }
const DOWN: Partial<Member> = { status: 'unreachable', reachableFrom: 'nowhere' }

const C_IS_DOWN = finding('member-unreachable', 'c is unreachable.', 'Start it.', ['c'])
const B_IS_FULL = finding('storage-full', 'b refuses writes.', 'Make room.', ['b'])

function facts(members: Record<string, Partial<Member>>, vitals: Record<string, Partial<Vitals>> = {}): Facts {
  const all = NAMES.map((name) => ({ name, status: 'alive', version: '1', ...members[name] }) as Member)
  return {
    node: 'a',
    dev: false,
    latencyBounds: [0.001, 0.01],
    cluster: { name: 'c', partitions: 1, members: all, change: null, replacements: [], findings: [] },
    reports: all.map(({ name, status }) => ({
      name,
      vitals: status === 'unreachable' ? null : { ...WELL, ...vitals[name] },
      progress: null,
    })),
    history: [],
    events: [],
  }
}

function changing(change: object, given: Facts): Facts {
  const whole = { step: 'gathering', joining: [], leaving: [], waitingFor: ['a'], ...change } as const
  return { ...given, cluster: { ...given.cluster, change: whole } }
}

function judged(given: Facts, ...findings: Finding[]): Facts {
  return { ...given, cluster: { ...given.cluster, findings } }
}

function withoutReport(member: string, given: Facts): Facts {
  return { ...given, reports: given.reports.map((one) => (one.name === member ? { ...one, vitals: null } : one)) }
}

test.for<[string, string, Facts]>([
  ['ok', 'All 3 members are healthy.', facts({})],
  ['bad', 'No quorum.', judged(facts({}), finding('no-quorum', 'No quorum.', ''))],
  [
    'warn',
    'The link b ↔ c is down, although both ends are running.',
    facts({}, { b: { unreachable: ['c'] }, c: { unreachable: ['b'] } }),
  ],
  [
    'warn',
    'c is slow.',
    judged(withoutReport('c', facts({ c: { slow: true } })), finding('member-slow', 'c is slow.', '')),
  ],
  // Another member has noticed the death of c before the serving node has.
  ['warn', 'c did not report in time.', withoutReport('c', facts({}, { b: { unreachable: ['c'] } }))],
  ['bad', 'b refuses writes.', judged(facts({ c: DOWN }, { b: { full: 'memory' } }), C_IS_DOWN, B_IS_FULL)],
  ['warn', 'b has used over 90% of its memory.', facts({}, { b: { memory: TIGHT, evictableBytes: 1 } })],
  ['ok', 'All 3 members are healthy.', facts({}, { b: { memory: TIGHT, evictableBytes: 50 } })],
  ['warn', 'b has used over 90% of its disk.', facts({}, { b: { disk: TIGHT } })],
  ['bad', 'b does not serve clients.', facts({}, { b: { notReady: 'another node runs under this name' } })],
  [
    'bad',
    'b does not serve clients, because its clock is off.',
    facts({}, { b: { notReady: "this node's clock is 900 ms away from its peers'", notReadyCode: 'clock-off' } }),
  ],
  ['warn', 'b is shutting down.', facts({}, { b: { notReady: 'any words', notReadyCode: 'stopping' } })],
  ['info', 'b is starting.', facts({}, { b: { notReady: 'any words', notReadyCode: 'starting' } })],
  [
    'info',
    'c is leaving.',
    judged(
      facts({ c: { status: 'leaving' } }, { c: { notReady: 'any words', notReadyCode: 'leaving' } }),
      finding('change-running', 'c is leaving.', ''),
    ),
  ],
  [
    'info',
    'c is joining.',
    judged(
      changing({ joining: ['c'] }, withoutReport('c', facts({ c: { status: 'joining' } }))),
      finding('change-running', 'c is joining.', ''),
    ),
  ],
  ['warn', 'Requests are failing, at 4 a second.', { ...facts({}), history: [{ atMs: 0 }, { atMs: 1, failed: 4 }] }],
])('the verdict is %s: %s', ([tone, what, given]) => {
  expect(findingsOf(given)[0]).toMatchObject({ tone, what })
})

test('a member has the findings that name it, and the errors of its own traffic', () => {
  const given = {
    ...judged(facts({ c: DOWN }, { b: { full: 'memory' } }), C_IS_DOWN, B_IS_FULL),
    history: [{ atMs: 1, shed: 4 }],
  }
  const about = (name: string, shed = 0): string[] =>
    findingsAbout(given, name, [{ atMs: 1, shed }]).map(({ what }) => what)
  expect(about('a', 4)).toEqual(['a is overloaded and refuses 4 requests a second.'])
  expect(about('b')).toEqual(['b refuses writes.'])
  expect(about('c')).toEqual(['c is unreachable.'])
})

test.for([
  [
    'If c is gone, remove it: run "quorate cluster remove c" with --force. Then wait.',
    'If c is gone, remove it. Then wait.',
  ],
  ['Start it. Or run "quorate cluster remove c". Over HTTP, send POST /v1/cluster/members/c/remove.', 'Start it.'],
  [
    'Set it: run "quorate cluster set c --zone a". Over HTTP, send PATCH.',
    'Set it: run "quorate cluster set c --zone a".',
  ],
  ['c is unreachable. It would work now with the header Quorate-R: 1, but then less', 'c is unreachable.'],
  ['nothing was deleted. You can instead add ?withoutAbsent=true', 'nothing was deleted.'],
  ['quorate-ttl must be from 1 ms (got "soon")', 'The TTL must be from 1 ms (got "soon")'],
  [`nothing was written. ${WAYS_OUT_OF_SIBLINGS}`, 'nothing was written. Keep one of them, or merge them'],
  ['Clear a bucket; "quorate bucket --all" shows the sizes.', 'Clear a bucket; the Data screen shows the sizes.'],
  ['Start a node with "--join 10.0.0.1:7481".', 'Start a node with "--join 10.0.0.1:7481".'],
] as const)('only the commands that have no button remain of: %s', ([text, shown]) => {
  expect(forConsole(text)).toBe(shown)
})

test('the finding of a full bucket leads to its Settings', () => {
  const given = judged(
    facts({}),
    ...fullBucketFindings(
      [{ bucket: 'b', share: 1, ceilingShare: 0.5, heldBytes: 1, deletedBytes: 0, hasFeed: false }],
      () => true,
    ),
  )
  const advice = 'Delete keys, or raise “Quota” in the bucket’s Settings.'
  expect(findingsOf(given)).toMatchObject([{ advice, screen: 'Data' }])
})

test('the playground names its menus instead of headers', () => {
  const advice = 'It would work now with the headers Quorate-R: 1 and Quorate-W: 1, but then less'
  expect(forPlayground(advice)).toBe('It would work now with R=1 and W=1, but then less')
})

test('advice is given once, and names the screen that has its buttons', () => {
  const given = judged(
    facts({ c: DOWN }),
    finding('no-quorum', 'No quorum.', 'Requests fail. Start c. Or remove it: run "quorate cluster remove c".'),
    finding('no-space', 'a is full.', 'Give it more.'),
    finding('no-space', 'b is full.', 'Give it more. Start c.'),
    finding('experiment', 'A link is cut.', 'Send PUT /v1/dev/links.'),
    finding('change-running', 'b is leaving.', 'Follow it with "quorate cluster --wait".'),
  )
  expect(saidOnce(findingsOf(given)).map(({ advice, screen }) => [advice, screen])).toEqual([
    ['Requests fail. Start c. Or remove it.', 'Members'],
    ['Give it more.', undefined],
    ['', undefined],
    ['', 'Playground'],
    ['', 'Members'],
  ])
})

test('the logs of several members merge into one list that keeps repeated events, and is bounded', () => {
  const downAt = (...times: number[]) => times.map((atMs) => ({ atMs, kind: 'down', member: 'c', text: 'c' }) as const)
  const first = merged([], 'a', downAt(1000, 5000))
  const second = merged(first, 'a.p2', downAt(5003, 9000))
  expect(second.map(({ atMs }) => atMs)).toEqual([1000, 5000, 9000])
  const third = merged(second, 'a', downAt(1000, 5000, 8990))
  expect(merged(third, 'a.p2', []).map(({ atMs }) => atMs)).toEqual([1000, 5000, 9000])
  const many = merged(third, 'a', downAt(...Array.from({ length: EVENTS_MAX }, (_, index) => 10_000 + index)))
  expect([many.length, many[0]?.atMs]).toEqual([EVENTS_MAX, 10_000])
})

test('rates are summed over the members, and a restart or a pause causes no spike', () => {
  const before = facts({}, { c: { atMs: 500, traffic: { ...IDLE, reads: 1e6 } } })
  const busy = { atMs: 2000, traffic: { ...IDLE, reads: 100, latency: [100, 0, 0] } }
  const now = facts({}, { a: busy, b: busy, c: busy })
  expect(extended([{ atMs: 0 }], before, now, 2000).at(-1)).toMatchObject({ reads: 100, writes: 0, p50: 0.5 })
  expect(extended([{ atMs: 0 }], before, now, 60_000).at(-1)).toEqual({ atMs: 60_000 })
})

test('a chart speaks only of the time that the tab has watched', () => {
  const polled = (...seconds: number[]): Sample[] => seconds.map((at) => ({ atMs: 1000 * at, reads: 0 }))
  expect(noneSeen('errors', [{ atMs: 0 }, { atMs: 1000 }])).toBeNull()
  const history = [{ atMs: 0 }, ...polled(1, 2), { atMs: 50_000 }, ...polled(51)]
  expect(watchedSpans(history)).toEqual([
    { fromMs: 0, toMs: 2000 },
    { fromMs: 50_000, toMs: 51_000 },
  ])
  expect(noneSeen('errors', history)).toBe('No errors in the 3 s that this tab has watched')
  // The polls have stopped.
  expect(asOf(history, 52_000)).toBe(history)
  expect(asOf(history, 130_000).at(-1)).toEqual({ atMs: 130_000 })
  expect(noneSeen('errors', asOf(history, 130_000))).toContain('the 1 s')
  expect(noneSeen('errors', asOf(history, 200_000))).toBeNull()
  const later = { atMs: 1000 }
  const withoutC = extended([{ atMs: 0 }], facts({}), facts({ c: DOWN }, { a: later, b: later }), 1000)
  expect(noneSeen('errors', withoutC)).toMatch(/1 s .* on the members that reported$/)
})

test('indenting JSON changes nothing but the space between its tokens', async () => {
  await fc.assert(
    fc.property(fc.json(), (json) => {
      expect(JSON.parse(indented(json))).toEqual(JSON.parse(json))
    }),
  )
  expect(indented('{"n":12345678901234567890,"s":"a, {b}","e":[ ]}')).toBe(
    '{\n  "n": 12345678901234567890,\n  "s": "a, {b}",\n  "e": []\n}',
  )
})

test('a value survives the editor, or the editor refuses it', async () => {
  const utf8 = (text: string) => new TextEncoder().encode(text)
  await fc.assert(
    fc.property(fc.uint8Array(), (bytes) => {
      expect(fromEditable(toEditable(bytes, 'Hex'), 'Hex', bytes)).toEqual(bytes)
    }),
  )
  for (const bytes of ['a\r\nb\r\n', '\uFEFFa\n'].map(utf8))
    expect(fromEditable(toEditable(bytes, 'Text'), 'Text', bytes)).toEqual(bytes)
  expect(() => toEditable(utf8('a\r\nb\n'), 'Text')).toThrow('mixes line endings')
  expect(() => toEditable(Uint8Array.of(0xff), 'Text')).toThrow('not UTF-8')
  expect(() => fromEditable('0 ff', 'Hex', utf8(''))).toThrow('two digits')
  expect(textOf(utf8('日本語').subarray(1, 8), true)).toBe('本')
})

test.for(['{"id":12345678901234567890,"s":"a, {b}"}', '{"line":1}\n', '{"line":1}\r\n', '{\n\t"tabs": [1]\n}\n'])(
  'an edit of the JSON %j keeps its layout',
  (json) => {
    const bytes = new TextEncoder().encode(json)
    const edited = toEditable(bytes, 'JSON').replace('1', '7')
    expect(textOf(fromEditable(edited, 'JSON', bytes))).toBe(json.replace('1', '7'))
  },
)

test('the text of a setting stands for exactly its value', async () => {
  for (const name of SETTING_NAMES)
    expect(fieldValue(name, fieldText(name, DEFAULT_BUCKET[name])), name).toBe(DEFAULT_BUCKET[name])
  const name = fc.constantFrom('maxBytes' as const, 'ttlSeconds' as const)
  const unit = fc.constantFrom(1, 60, 1000, 1024, 86_400, 2 ** 20)
  await fc.assert(
    fc.property(name, fc.integer({ min: 1024, max: 3000 }), unit, (one, count, size) => {
      expect(fieldValue(one, fieldText(one, count * size))).toBe(count * size)
    }),
  )
})

test.for([
  ['ttlSeconds', '0', '“Default TTL” must be a duration above 0 and up to 36525d'],
  ['changesSeconds', 'soon', '“Change feed” must be a duration from 0 to 30d'],
  ['n', '2.5', '“Replicas (N)” must be a whole number from 1 to 15'],
  ['ttlJitter', '2', '“TTL jitter” must be a number from 0 to 1'],
] as const)('the field of %s refuses %s under its own label', ([name, text, message]) => {
  expect(() => fieldValue(name, text)).toThrow(message)
})

test('the console reads scopes as the node does', async () => {
  const text = (characters: string) =>
    fc.string({ unit: fc.constantFrom(...characters.split('')), minLength: 1, maxLength: 5 })
  await fc.assert(
    fc.property(fc.constantFrom('read:', 'write:'), text('ab*'), text('ab'), (kind, glob, bucket) => {
      const identity = { name: '', scopes: [kind + glob], authentication: true }
      const node = new Scopes(identity.scopes)
      expect([mayRead(identity, bucket), mayWrite(identity, bucket)]).toEqual([
        node.grant('read', bucket),
        node.grant('write', bucket),
      ])
    }),
  )
})

test.for(COLLECTION_TYPES)(
  'the editor takes the same values for a Redis $name as a node does',
  async ({ contentType }) => {
    const item = fc.constantFrom<unknown>(
      'a',
      'é',
      '\ud800',
      1,
      'inf',
      null,
      { base64: 'YQ==' },
      { base64: 'w6k=' },
      { base64: 'YQ' },
      { base64: '!' },
    )
    const pair = fc.oneof({ weight: 5, arbitrary: fc.tuple(item, item) }, fc.array(item), item)
    const text = fc.oneof(
      fc.array(pair, { maxLength: 2 }).map((pairs) => JSON.stringify(pairs)),
      fc.json(),
      fc.string(),
    )
    const agree = (bytes: Buffer): boolean =>
      (brokenRedisRule(contentType, bytes) === null) === (collectionTypeOf({ contentType, meta: [], bytes }) !== null)
    await fc.assert(
      fc.property(
        text.map((one) => Buffer.from(one)),
        agree,
      ),
      { numRuns: 3000 },
    )
  },
)
