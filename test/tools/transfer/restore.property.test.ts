// Compares every combination of a restore's options with a model of plain maps, on three nodes and in every mode.

import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import { afterAll, expect, test } from 'vitest'
import { createHttpServer } from '../../../src/server/http/server.ts'
import { nameOfKey } from '../../../src/support/binary-keys.ts'
import { isRecordKey, RECORD_PREFIX } from '../../../src/support/prefix-scope.ts'
import { startCluster } from '../../server/http/in-memory-node.ts'
import { configure, send } from '../../system/integration/stored-values.ts'
import { runCli } from '../cli/fake-node.ts'
import { scratchDirectory } from '../cli/started-node.ts'
import { IS_RELEASE } from '../../suites.ts'
import { type Line, readBackup, writeBackup } from './backups.ts'

const RUNS = IS_RELEASE ? 12 : 4
const PAST = '2001-01-01T00:00:00.000Z'
const TOMORROW = new Date(Date.now() + 86_400_000).toISOString()

const [node] = await startCluster({ partitions: 4 }, afterAll)
const databases = Array.from({ length: RUNS }, (_, number) => ({ number, bucket: `redis-${number}` }))
const server = await createHttpServer({
  node,
  host: '127.0.0.1',
  port: 0,
  logger: null,
  redis: { databases, cache: false },
})
afterAll(() => server.close(0))
const url = server.address

interface Value {
  readonly expiresAt: string | null
}
type State = ReadonlyMap<string, readonly Value[]>

const PLAIN = [
  { text: '', contentType: 'text/plain' },
  { text: 'a', contentType: 'text/plain', meta: { by: 'Zoë' } },
  { base64: '/wA=', contentType: 'application/octet-stream' },
]
const REDIS = [
  { text: '7', contentType: 'application/octet-stream' },
  { text: '[["f",{"base64":"/w=="}]]', contentType: 'application/vnd.quorate.hash+json' },
  { text: '["red"]', contentType: 'application/vnd.quorate.set+json' },
  { text: '[["ada",1.5]]', contentType: 'application/vnd.quorate.zset+json' },
]
const typed = (type: string, ...values: unknown[]): object[] =>
  values.map((value) => ({
    text: `${JSON.stringify({ value })}\n`,
    contentType: `application/json; quorate-type=${type}`,
  }))

const MODES: [string, Record<string, unknown>, object[]][] = [
  ['siblings', { conflict: 'siblings' }, PLAIN],
  ['lww', { conflict: 'lww', ordered: true, ttlSeconds: 3600 }, PLAIN],
  ['cache', { conflict: 'lww', durability: 'memory', eviction: true, w: 'all' }, PLAIN],
  ['atomic', { conflict: 'atomic' }, PLAIN],
  ['redis', { conflict: 'atomic' }, REDIS],
  ['counter', { conflict: 'counter' }, typed('counter', 0, 5, -3)],
  ['set', { conflict: 'set' }, typed('set', [], ['a'], ['a', 'b'])],
  ['map', { conflict: 'map' }, typed('map', {}, { a: 1 }, { a: [2], b: null })],
]

const text = fc.string({
  unit: fc.oneof(
    fc.constantFrom('a', 'A', '/', '%', '+', ' ', '*', '&', '\0', '\n', '\uFEFF', 'é', '😀', '~quorate/transactions/'),
    fc.string({ unit: 'binary', minLength: 1, maxLength: 1 }),
  ),
  minLength: 1,
  maxLength: 2,
})

function cases(mode: string, contents: readonly object[]) {
  const values = (...expiries: (string | null)[]) =>
    fc.array(
      fc
        .tuple(fc.constantFrom(...contents), fc.constantFrom(...expiries))
        .map(([content, expiresAt]): Value => ({ ...content, expiresAt })),
      { maxLength: mode === 'siblings' ? 3 : 1 },
    )
  const row = fc.record({
    hasStem: fc.boolean(),
    rest: fc.oneof({ weight: 4, arbitrary: text }, { weight: 1, arbitrary: fc.uint8Array({ maxLength: 2 }) }),
    saved: values(null, null, TOMORROW, PAST),
    held: values(null, null, TOMORROW),
  })
  return fc.record({
    stem: text,
    rows: fc.array(row, { maxLength: 40, size: 'max' }),
    hasPrefix: fc.boolean(),
    into: fc.constantFrom('itself', 'itself', 'existing', 'missing'),
    policy: fc.constantFrom<string[]>(
      [],
      ['--overwrite'],
      ['--overwrite', '--prune', '-y'],
      ['--overwrite', '--prune', '-y'],
    ),
    concurrency: fc.constantFrom(5, 1024),
  })
}

function model(mode: string, saved: State, held: State, isChosen: (key: string) => boolean, policy: readonly string[]) {
  const overwrites = policy.includes('--overwrite')
  const prunes = policy.includes('--prune')
  const state = new Map(held)
  const counts = { created: 0, replaced: 0, unchanged: 0, kept: 0, deleted: 0, expired: 0, failed: 0 }
  for (const key of new Set([...saved.keys(), ...held.keys()])) {
    if (!isChosen(key)) continue
    const stored = held.get(key) ?? []
    let wanted = saved.get(key)?.filter(({ expiresAt }) => expiresAt !== PAST) ?? []
    if (wanted.length === 0) {
      if (saved.has(key)) counts.expired++
      if (prunes && state.delete(key)) counts.deleted++
      continue
    }
    if (mode === 'counter') wanted = wanted.map((value) => ({ ...value, expiresAt: (stored[0] ?? value).expiresAt }))
    const isSubset = without(stored, wanted).length === 0
    if (!isSubset && !overwrites) {
      counts.kept++
      continue
    }
    const next = isSubset && !prunes ? [...stored, ...without(wanted, stored)] : wanted
    if (isDeepStrictEqual(next, stored)) counts.unchanged++
    else counts[stored.length === 0 ? 'created' : 'replaced']++
    state.set(key, next)
  }
  return { state, counts }
}

/** Each of `others` takes away one equal value. */
function without(values: readonly Value[], others: readonly Value[]): Value[] {
  const left = [...values]
  for (const other of others) {
    const at = left.findIndex((value) => isDeepStrictEqual(value, other))
    if (at >= 0) left.splice(at, 1)
  }
  return left
}

function linesOf(state: State): Line[] {
  return [...state].map(([key, values]) => ({ key, ...(values.length > 1 ? { siblings: values } : values[0]) }))
}

async function cli(...words: string[]): Promise<unknown> {
  const { status, stdout, stderr } = await runCli([...words, '--url', url, '--json'])
  expect(status, stderr).toBe(0)
  return JSON.parse(stdout)
}

async function expectStates(file: string, states: Readonly<Record<string, State>>): Promise<void> {
  await cli('backup', file, '--no-snapshot', '--allow-empty', ...Object.keys(states).map((name) => `--bucket=${name}`))
  const found = readBackup(file)
  for (const [name, state] of Object.entries(states))
    expect(found.get(name), name).toEqual(new Map(linesOf(state).map((line) => [line.key, line])))
}

test.each(MODES)('a restore and its dry run agree with the model: %s', async (mode, settings, contents) => {
  const folder = scratchDirectory()
  const file = join(folder, 'backup')
  const check = join(folder, 'check')
  let runs = 0
  const property = fc.property(cases(mode, contents), async ({ stem, rows, hasPrefix, into, policy, concurrency }) => {
    const saved = new Map<string, Value[]>()
    const held = new Map<string, Value[]>()
    const withStem = new Set<string>()
    for (const row of rows) {
      const bytes = Buffer.concat([Buffer.from(row.hasStem ? stem : ''), Buffer.from(row.rest)])
      const key = nameOfKey(bytes)
      if ((mode === 'redis' ? bytes : key).indexOf(stem) === 0) withStem.add(key)
      if (['', '.', '..'].includes(key)) continue
      if (row.saved.length > 0) saved.set(key, row.saved)
      if (row.held.length > 0) held.set(key, row.held)
    }
    const source = `${mode}-${runs++}`
    const other = `${source}-other`
    const target = { itself: source, existing: other, missing: `${source}-new` }[into]
    await configure(url, other, { ...settings, n: 2 })
    await configure(url, source, settings)
    writeBackup(file, { [source]: linesOf(held), [other]: linesOf(held) }, { settings })
    await cli('restore', file, '--keep-settings')
    const before: Record<string, State> = { [target]: new Map(), [source]: held, [other]: held }
    const buckets = await send('GET', `${url}/v1/buckets`)

    writeBackup(file, { [other]: linesOf(held), [source]: linesOf(saved) }, { settings })
    const restore = ['restore', file, `--bucket=${source}`, `--concurrency=${concurrency}`, ...policy]
    if (hasPrefix) restore.push(`--prefix=${stem}`)
    if (target !== source) restore.push(`--into=${target}`)
    const prefix = hasPrefix ? stem : ''
    const coversRecords = isRecordKey(prefix) || (policy.includes('--prune') && RECORD_PREFIX.startsWith(prefix))
    const isLater = (key: string) => isRecordKey(key) && !saved.get(key)?.some((one) => one.expiresAt !== PAST)
    const leavesRecords = policy.length > 0 && !coversRecords && [...before[target]!.keys()].some(isLater)
    if (settings['conflict'] === 'atomic' && leavesRecords) {
      expect((await runCli([...restore, '--url', url])).stderr).toContain('that the backup lacks')
      return await expectStates(check, before)
    }
    const { state, counts } = model(mode, saved, before[target]!, (key) => !hasPrefix || withStem.has(key), policy)
    expect(await cli(...restore, '--dry-run')).toMatchObject(counts)
    await expectStates(check, before)
    expect(await send('GET', `${url}/v1/buckets`)).toBe(buckets)
    expect(await cli(...restore)).toMatchObject(counts)
    await expectStates(check, { ...before, [target]: state })
    if (into !== 'missing') expect(await send('GET', `${url}/v1/buckets`)).toBe(buckets)
    expect(await cli(...restore)).toMatchObject({ created: 0, replaced: 0, deleted: 0 })
  })
  await fc.assert(property, { numRuns: RUNS, endOnFailure: true })
})
