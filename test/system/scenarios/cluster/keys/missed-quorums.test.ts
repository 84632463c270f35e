// The error of a missed quorum names the failed step and the faulty replicas, and ends with advice that works. One table
// has each operation of each mode under each fault, through a replica of the key and through another node. Each
// error is worded for every place in which a request can have its options, and its advice is followed literally.

import { describe, expect, test } from 'vitest'
import type { BucketSettings } from '../../../../../src/core/membership/bucket-settings.ts'
import type { Failure, ListingShortfall, Operations } from '../../../../../src/dynamo/coordinator/operations.ts'
import { problemOfFailure, problemOfListing } from '../../../../../src/server/http/errors/failures.ts'
import type { Sent } from '../../../../../src/server/http/errors/missed-quorums.ts'
import { OPTIONS } from '../../../../../src/server/http/options.ts'
import { readLevel } from '../../../../../src/server/http/requests/request-headers.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET, KEY, nodeOf, Scenario } from '../scenario.ts'
import { IS_RELEASE } from '../../../../suites.ts'

const TIMEOUT_MS = 4000
const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from('7') }

interface Operation {
  readonly method: keyof Operations
  readonly options?: Readonly<Record<string, unknown>>
  /** What the error must say about the read that the write needs. */
  readonly readsTo?: RegExp
}

const GET: Operation = { method: 'get' }
const LIST: Operation = { method: 'list', options: { prefix: '', limit: 1000, cursor: null } }
const PUT: Operation = { method: 'put', options: { content } }
const DELETE: Operation = { method: 'delete', readsTo: /values that it removes/ }
const TOUCH: Operation = { method: 'touch', options: { ttlMs: 1e9 }, readsTo: /value that it changes/ }
const INCREMENT: Operation = { method: 'increment', options: { by: 1n } }
const IF_PRESENT = { precondition: { type: 'match', etags: '*' } }
const PLAIN = {
  get: GET,
  'get from all': { method: 'get', options: { r: 'all' } },
  list: LIST,
  'list from all': { method: 'list', options: { ...LIST.options, r: 'all' } },
  put: PUT,
  'put to all': { method: 'put', options: { content, w: 'all' } },
  overwrite: { method: 'put', options: { content, context: 'latest' }, readsTo: /values that it overwrites/ },
  'overwrite all': {
    method: 'put',
    options: { content, context: 'latest', r: 'all', w: 'all' },
    readsTo: /overwrites/,
  },
  'conditional put': { method: 'put', options: { content, ...IF_PRESENT }, readsTo: /check its condition/ },
} satisfies Record<string, Operation>
const TRANSACTION: Operation = {
  method: 'transact',
  options: { keys: [KEY], ops: [{ op: 'put', key: KEY, content }], valueBytesMax: 1024 },
}
const REMOVE: Operation = { method: 'update', options: { remove: ['milk'] }, readsTo: /value that it changes/ }
const ADD: Operation = { method: 'update', options: { add: ['tea'], remove: [] } }
const SET_FIELD: Operation = { method: 'update', options: { set: [['tea', '1']], remove: [] } }

/** The first operation of a mode gives the key its value. */
const MODES: [name: string, bucket: Partial<BucketSettings>, operations: Record<string, Operation>][] = [
  ['siblings', {}, { create: PLAIN.overwrite, ...PLAIN, delete: DELETE }],
  ['not sloppy', { sloppy: false }, { create: PLAIN.overwrite, put: PUT, delete: DELETE }],
  ['lww', { conflict: 'lww' }, { create: PUT, ...PLAIN, touch: TOUCH, delete: DELETE }],
  [
    'cache',
    { conflict: 'lww', durability: 'memory', eviction: true, r: 1 },
    { create: PUT, get: GET, touch: TOUCH, delete: DELETE },
  ],
  [
    'atomic',
    { conflict: 'atomic' },
    { create: PUT, get: GET, list: LIST, increment: INCREMENT, touch: TOUCH, transaction: TRANSACTION, delete: DELETE },
  ],
  ['counter', { conflict: 'counter' }, { create: INCREMENT, get: GET, list: LIST, delete: DELETE }],
  ['counter, not sloppy', { conflict: 'counter', sloppy: false }, { create: INCREMENT, get: GET }],
  ['set', { conflict: 'set' }, { create: ADD, get: GET, remove: REMOVE, delete: DELETE }],
  ['map', { conflict: 'map', sloppy: false }, { create: SET_FIELD, get: GET, remove: REMOVE, delete: DELETE }],
]

type Fault = 'dead' | 'frozen' | 'full' | 'rebuilding'

const WORDS: Record<Fault, string> = {
  dead: '(is|are) unreachable',
  frozen: 'did not answer',
  full: '(is|are) full',
  rebuilding: '[a-z, ]*rebuilding',
}

/** The faults of the key's first two replicas, and then of the third, which is otherwise healthy. */
const FAULTS: readonly (readonly Fault[])[] = [
  ['dead', 'dead'],
  ['frozen', 'frozen'],
  ['dead', 'frozen'],
  ['full', 'full'],
  ['full', 'dead'],
  ['rebuilding', 'dead'],
  ['dead', 'dead', 'dead'],
]

async function inflict(s: Scenario, faults: ReadonlyMap<Host, Fault>): Promise<void> {
  const having = (fault: Fault): Host[] => [...faults.keys()].filter((host) => faults.get(host) === fault)
  if (having('full').length > 0) await s.fill(...having('full'))
  await s.kill(...having('dead'))
  for (const host of having('frozen')) host.process!.pause(3_600_000)
  for (const host of having('rebuilding')) {
    await s.kill(host)
    host.disk.wipe()
    await s.restartAlone(host)
  }
}

/** A request's options by place. `fields` are those of an operation in a batch. */
interface Request {
  readonly headers: Record<string, string>
  readonly query: Record<string, string>
  readonly fields: Record<string, string> | null
}

const PLACES: Record<string, (quorums: Record<string, string>) => Request> = {
  header: (quorums) => ({ headers: asHeaders(quorums), query: {}, fields: null }),
  query: (quorums) => ({ headers: {}, query: { ...quorums }, fields: null }),
  'header and query': (quorums) => ({ headers: asHeaders(quorums), query: { ...quorums }, fields: null }),
  'field of an operation': (quorums) => ({ headers: {}, query: {}, fields: { ...quorums } }),
  'query of a batch': (quorums) => ({ headers: {}, query: { ...quorums }, fields: {} }),
}

function asHeaders(quorums: Record<string, string>): Record<string, string> {
  return Object.fromEntries(Object.entries(quorums).map(([name, level]) => [`quorate-${name}`, level]))
}

/** Words a failure for a request. */
type Wording = (sent: Sent) => string

/** Returns null if the request succeeds. */
async function ask(
  s: Scenario,
  through: Host,
  { method, options }: Operation,
  quorums: object,
): Promise<Wording | null> {
  const { time } = s.cluster
  const began = time.now
  const all = { bucket: BUCKET, key: KEY, timeoutMs: TIMEOUT_MS, ...options, ...quorums }
  const outcome = await time.runToCompletion<{ type: string }>(nodeOf(through).coordinator[method](all as never))
  if (outcome.type === 'page') {
    const { more, cursor } = outcome as unknown as { more: boolean; cursor: string }
    return more ? ask(s, through, { method, options: { ...options, cursor } }, quorums) : null
  }
  if (outcome.type !== 'quorum-not-met' && outcome.type !== 'storage-full') {
    expect(outcome.type).toMatch(/^(found|not-found|stored|deleted|touched|incremented|updated|committed)$/)
    return null
  }
  const wording: Wording = (sent) =>
    method === 'list'
      ? problemOfListing(outcome as ListingShortfall, { name: BUCKET, configured: true }, sent).detail
      : problemOfFailure(outcome as Failure, sent).detail
  if (time.now - began < TIMEOUT_MS * 0.9) expect(wording({})).not.toMatch(/time/)
  return wording
}

/** Checks that the error names the faulty replicas, and no other. */
function expectCause(detail: string, faults: ReadonlyMap<Host, Fault>, healthy: readonly Host[]): void {
  const named = [...faults].filter(([{ name }]) => detail.includes(name))
  expect(named, detail).not.toEqual([])
  for (const [{ name }, fault] of named)
    expect(detail).toMatch(new RegExp(`${name}(,? (and )?node-\\d)* ${WORDS[fault]}`))
  for (const { name } of healthy) expect(detail).not.toContain(name)
}

/** Checks that the count is below the quorum, and that the replicas which it leaves out are those that are named. */
function expectCount(detail: string): void {
  const counts = /needs (\d) of (\d) primary replicas, and (\d) \w+ available(?:, with only (\d))?[^:]*([^.;]*)/.exec(
    detail,
  )
  if (counts === null) return expect(detail).toMatch(/have capacity|did not get them/)
  const [, required, total, available, fallbacks = 0, faults = ''] = counts
  expect(Number(available) + Number(fallbacks), detail).toBeLessThan(Number(required))
  expect(faults.match(/node-\d/g), detail).toHaveLength(Number(total) - Number(available))
}

/** Changes the request as the error says, and returns the quorums that a node then reads from it. */
function afterAdvice(request: Request, wording: Wording): object {
  const { headers, query, fields } = request
  const detail = wording({ headers, query, ...(fields !== null && { isOperation: true }) })
  for (const [, name, count] of detail.matchAll(/(Quorate-[RW]): (\d)/g)) headers[name!.toLowerCase()] = count!
  for (const [, name, count] of detail.matchAll(/[?&]([rw])=(\d)/g)) query[name!] = count!
  for (const [, name, count] of detail.matchAll(/"([rw])": (\d)/g)) fields![name!] = count!
  const levelOf = (name: 'r' | 'w') =>
    OPTIONS[name].type.parse(fields?.[name] ?? '') ?? readLevel(OPTIONS[name], headers, query)
  return { r: levelOf('r'), w: levelOf('w') }
}

/** The quorums that the error recommends, which must be the same for every place. Null if it says to wait. */
function advisedQuorums({ options = {} }: Operation, wording: Wording): object | null {
  if (!/It would work now|so repeat the request/.test(wording({}))) return null
  const sent = Object.fromEntries(
    ['r', 'w'].filter((name) => name in options).map((name) => [name, String(options[name])]),
  )
  const advised = afterAdvice(PLACES['header']!(sent), wording)
  for (const [place, requestOf] of Object.entries(PLACES))
    expect(afterAdvice(requestOf(sent), wording), place).toEqual(advised)
  return advised
}

/** Ends the faults of the members that the errors wait for. A rebuilding member needs the dead one. */
async function recover(s: Scenario, faults: ReadonlyMap<Host, Fault>): Promise<void> {
  s.cluster.limits = {}
  for (const host of faults.keys()) {
    if (host.node !== null) s.cluster.crash(host, 'reset', false)
    s.cluster.start(host)
  }
  await s.reunite()
  await s.untilFull(...faults.keys())
}

const CASES = FAULTS.flatMap((faults) =>
  (['a replica', 'another node'] as const).map((via) => ({ faults, via })),
).filter(({ faults, via }) => faults.length < 3 || via !== 'a replica')

describe.each(MODES)('%s', (name, bucket, operations) => {
  // CI deals the cases out among the modes, and the release check runs each in every mode.
  const position = MODES.findIndex(([other]) => other === name)
  test.for(CASES.filter((_, at) => IS_RELEASE || at % MODES.length === position))(
    'with replicas that are $faults, through $via',
    async ({ faults: kinds, via }) => {
      // The links to a frozen replica stay open for all of the requests.
      const timings = kinds.includes('frozen') ? { heartbeatMs: 500, failureTimeoutMs: 600_000 } : {}
      const s = await Scenario.begin({ nodes: 4, partitions: 4, bucket, timings })
      expect(await ask(s, s.r2, operations['create']!, { w: 'all' })).toBeNull()
      if (kinds.includes('full')) await s.put(s.r2, 'x'.repeat(5000), { bucket: 'ballast', w: 'all' })
      const faults = new Map(kinds.map((kind, at) => [[s.r0, s.r1, s.r2][at]!, kind]))
      await inflict(s, faults)
      const through = via === 'a replica' ? s.r2 : s.f
      const healthy = s.cluster.hosts.filter((host) => !faults.has(host))
      const waiting: Operation[] = []
      for (const operation of Object.values(operations)) {
        // A read that needs a dead replica may fail before it hears that another is rebuilding. It then advises R=2.
        const isUninformed = operation.options?.['r'] === 'all' && kinds.includes('rebuilding')
        const wording = await ask(s, through, operation, isUninformed ? { r: 2 } : {})
        if (wording === null) continue
        const detail = wording({})
        expectCause(detail, faults, healthy)
        expectCount(detail)
        if (detail.includes('That read needs')) expect(detail).toMatch(operation.readsTo!)
        const quorums = advisedQuorums(operation, wording)
        if (quorums !== null) expect(await ask(s, through, operation, quorums), detail).toBeNull()
        else {
          expect(detail).toMatch(/(cannot succeed until .* back|more memory or disk)$/)
          if (kinds.includes('rebuilding')) expect(detail).toContain(`until ${s.r1.name} is back`)
          // A GET may still find the hint of a write from the outage.
          if (operation.method !== 'get')
            expect(await ask(s, through, operation, { r: 1, w: 1 }), detail).not.toBeNull()
          waiting.push(operation)
        }
      }
      if (waiting.length === 0) return
      await recover(s, faults)
      for (const operation of waiting) expect(await ask(s, through, operation, {})).toBeNull()
    },
  )
})
