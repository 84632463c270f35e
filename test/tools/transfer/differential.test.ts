// What a differential backup stores and refuses, against a fake node whose pages and failures a test chooses.

import { copyFileSync, linkSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { compareHash64 } from '../../../src/core/hash64.ts'
import { keyHash } from '../../../src/core/ring/key-hash.ts'
import { BackupFile } from '../../../src/tools/transfer/backup-format.ts'
import { checkOrder } from '../../../src/tools/transfer/differential/base.ts'
import { mergedText } from '../../../src/tools/transfer/differential/merge.ts'
import {
  fakeNode,
  type FakeNode,
  pageOfLines,
  problem,
  type Reply,
  runCli,
  saying,
  type Seen,
} from '../cli/fake-node.ts'
import { scratchDirectory } from '../cli/started-node.ts'
import { type Extras, writeBackup } from './backups.ts'
import { runPiped } from './piped.ts'

/** In the order of a listing. */
const KEYS = Array.from({ length: 10 }, (_, at) => `k${at}`).sort((a, b) =>
  compareHash64(keyHash('b', a), keyHash('b', b)),
)
const NOW = '2030-01-02T03:04:05.678Z'
const NO_QUORUM = problem(503, 'quorum-not-met')
const NOT_FOUND = problem(404, 'not-found')
const ABSENT = { ...NOT_FOUND, headers: { ...NOT_FOUND.headers, 'quorate-receipt': 'guarantee="strict", ring=1' } }

let node: FakeNode
let folder: string
/**
 * One character for each of `KEYS`. A letter is its value, and `L` is too large for a listing. `.` is absent, `!` is
 * listed but lost, `#` is lost and not listed, and `?` is out of reach.
 */
let held: string
let conflict: string
let pageKeys: number
/** Replaces the page that starts at this index of `KEYS`. */
let override: (from: number, snapshot: string | null) => Reply | undefined
let snapshots: number

function pageOf(query: URLSearchParams): Reply {
  const from = Number(query.get('cursor'))
  const to = from + pageKeys
  const listed = KEYS.map((key, at) => ({ key, text: held.charAt(at) }))
    .slice(from, to)
    .filter(({ text }) => /[\w!]/.test(text))
  const items = listed.map(({ key, text }) =>
    text === 'L' ? { key, siblings: [{}] } : { key, siblings: [{ text, contentType: 'text/plain', timestamp: NOW }] },
  )
  const body = {
    keys: listed.map(({ key }) => key),
    more: to < KEYS.length,
    cursor: to < KEYS.length ? String(to) : null,
    mayLackKeys: held.includes('#'),
  }
  const replaced = override(from, query.get('snapshot'))
  if (replaced !== undefined) return replaced
  if (query.has('snapshot')) return pageOfLines(body, (key) => held.charAt(KEYS.indexOf(key)))
  if (query.has('lines')) return pageOfLines(body)
  const salvaged = query.has('salvage') && { items, partial: held.slice(from, to).includes('?') }
  return { status: 200, body: { ...body, ...salvaged } }
}

function answer({ url }: Seen): Reply {
  const { pathname, searchParams } = new URL(url, 'http://node')
  const [, , kind, , key] = pathname.split('/')
  if (kind === 'batch') return problem(404, 'unknown-route')
  if (pathname === '/v1/snapshots') return { status: 200, body: { id: `s${++snapshots}`, takenAt: NOW } }
  if (kind === 'kv' && key === undefined) return pageOf(searchParams)
  if (kind === 'kv') {
    const text = held.charAt(KEYS.indexOf(key ?? ''))
    if (/\w/.test(text)) return { status: 200, headers: { 'content-type': 'text/plain' }, body: text }
    return { '.': ABSENT, '?': NO_QUORUM }[text] ?? problem(500, 'value-lost')
  }
  const settings = { n: 1, r: 1, w: 1, conflict }
  const isHidden = /^[?#]+$/.test(held)
  const buckets = isHidden ? [] : [{ name: 'b', configured: false, settings }]
  const losses = held.includes('#') ? [{ cause: 'damage' }] : []
  const cluster = { id: 'c', members: [{ name: 'a' }], preferenceList: ['a'], losses, buckets, more: false, floor: 1 }
  return { status: 200, body: { ...cluster, ...settings, partial: isHidden && held.includes('?') } }
}

const path = (name: string): string => join(folder, name)
/** `@name` is a file in the test's folder. */
const wordsOf = (line: string): string[] =>
  `${line} --url ${node.url} --retry-for 0`.split(' ').map((word) => word.replace('@', `${folder}/`))
const cli = (line: string) => runCli(wordsOf(line))
const backUp = (flags = '') => cli(`backup @diff --base @full ${flags}`.trim())
const verified = async (): Promise<unknown> =>
  JSON.parse((await cli('restore @diff --base @full --verify --json')).stdout)

async function opened(file: string) {
  const handle = await open(file)
  const backup = new BackupFile(handle, (await handle.stat()).size)
  return { file, backup, header: await backup.header(), [Symbol.asyncDispose]: () => handle.close() }
}

/** What the two files hold together, in the form of `held`. */
async function merged(): Promise<string> {
  await using base = await opened(path('full'))
  await using difference = await opened(path('diff'))
  const ignore = (): void => {}
  const chunks = await Array.fromAsync(mergedText(difference.backup.text(ignore), base, ignore))
  const records = [...String(Buffer.concat(chunks)).matchAll(/"key":"(\w+)","text":"(\w)"/g)]
  return KEYS.map((key) => records.flatMap(([, one, text]) => (one === key ? text : [])).join('') || '.').join('')
}

function alter(name: string, change: (bytes: Buffer) => Uint8Array): void {
  writeFileSync(path(name), change(readFileSync(path(name))))
}

function writeBase(extras: Extras, keys: readonly string[] = KEYS): void {
  writeBackup(path('full'), { b: keys.map((key) => ({ key, text: 'a' })) }, { header: { clusterId: 'c' }, ...extras })
}

beforeEach(async () => {
  folder = scratchDirectory()
  held = 'aaaa.aaaaa'
  conflict = 'lww'
  pageKeys = 3
  snapshots = 0
  override = () => undefined
  node = await fakeNode(answer)
  await cli('backup @full')
  held = '.abacaaba.'
})
afterEach(() => node.close())

describe('a differential backup', () => {
  test('stores only what differs', async () => {
    expect(JSON.parse((await backUp('--json')).stdout)).toMatchObject({ keys: 8, changed: 3, gone: 2 })
    expect(String(gunzipSync(readFileSync(path('diff'))))).not.toContain('"text":"a"')
    expect(await merged()).toBe(held)
    expect(await verified()).toMatchObject({ keys: 8, base: { file: path('full') } })
  })

  test('resumes after any page, with pages of another size, and keeps the values of lost keys', async () => {
    const states = (...units: string[]) => fc.string({ unit: fc.constantFrom(...units), minLength: 10, maxLength: 10 })
    const size = fc.integer({ min: 1, max: 4 })
    const cases = fc.tuple(states('a', 'a', '.'), states('a', 'b', '.', '!'), size, size, fc.nat(8))
    const property = fc.property(cases, async ([before, after, firstSize, secondSize, failsAt]) => {
      held = before
      await cli('backup @full')
      held = after
      pageKeys = firstSize
      override = (from) => (from >= failsAt ? NO_QUORUM : undefined)
      expect(await backUp()).toMatchObject({ status: 4 })
      pageKeys = secondSize
      override = () => undefined
      expect(await backUp('--resume')).toMatchObject({ status: after.includes('!') ? 1 : 0 })
      expect(await merged()).toBe(after.replaceAll('!', (_, at: number) => before.charAt(at)))
    })
    await fc.assert(property, { numRuns: 20, endOnFailure: true })
  })

  test('is not resumed with another base, or with none', async () => {
    await cli('backup @other')
    override = (from) => (from > 0 ? NO_QUORUM : undefined)
    await backUp()
    for (const line of ['backup @diff --resume', 'backup @diff --resume --base @other'])
      expect(await cli(line)).toMatchObject({ status: 1, stderr: saying('cannot resume') })
  })

  test.each([
    ['b!.a!aa.a!', '', 1, 'ba.a.aa.aa', { lost: 3 }],
    ['b#.a#aa.a#', '', 0, 'ba.a.aa.aa', { mayLackKeys: true }],
    ['##########', '', 0, 'aaaa.aaaaa', { mayLackKeys: true }],
    ['b.?a?.b.a?', '--r 1', 4, 'b.aa..b.aa', { partial: true, salvaged: true }],
    ['??????????', '--r 1', 4, 'aaaa.aaaaa', { partial: true }],
    ['LabaLa.aL.', '--r 1', 0, 'LabaLa.aL.', { salvaged: true }],
  ])('tells unreadable keys from deleted ones in %s %s', async (state, flags, status, expected, caveats) => {
    held = state
    const ran = await backUp(flags)
    expect(ran.status, ran.stderr).toBe(status)
    expect(await merged()).toBe(expected)
    expect(await verified()).toMatchObject(caveats)
    const pruned = await cli('restore @diff --base @full --bucket b --overwrite --prune --yes')
    expect(pruned).toMatchObject({ status: 1, stderr: saying('--prune could delete') })
  })

  test('keeps the base’s value of a key that is lost while it runs', async () => {
    override = () => {
      held = '.abacaa#a.'
      return undefined
    }
    expect(await backUp()).toMatchObject({ status: 0 })
    expect(await merged()).toBe('.abacaaaa.')
  })

  test.each([0, 3, 9])('survives the loss of its snapshot at key %i, in a file and in a pipe', async (lostAt) => {
    conflict = 'atomic'
    override = (from, snapshot) => (snapshot === 's1' && from === lostAt ? problem(410, 'snapshot-expired') : undefined)
    expect(await backUp()).toMatchObject({ status: 0, stderr: saying('starts over') })
    expect([await merged(), await verified()]).toMatchObject([held, { snapshot: true }])
    snapshots = 0
    const piped = await runPiped(wordsOf('backup - --base @full'))
    expect(piped.status).toBe(4)
    writeFileSync(path('diff'), piped.stdout)
    expect([await merged(), await verified()]).toMatchObject([held, { snapshot: false }])
  })

  test('is a snapshot even if its base has lost its own', async () => {
    conflict = 'atomic'
    override = (from, snapshot) => (snapshot === 's1' && from > 0 ? problem(410, 'snapshot-expired') : undefined)
    writeFileSync(path('full'), (await runPiped(wordsOf('backup -'))).stdout)
    await backUp()
    expect([await merged(), await verified()]).toMatchObject([held, { snapshot: true }])
  })

  test('keeps a full backup at its name, and a differential one only if that is better', async () => {
    held = 'aaaa.aaaaa'
    copyFileSync(path('full'), path('diff'))
    expect((await backUp('--allow-empty')).stderr).toMatch(/held a full backup.* kept as/)
    expect(await backUp('-q')).toMatchObject({ status: 0, stderr: '' })
    held = '..........'
    expect((await backUp()).stderr).toMatch(/held 9 keys.* kept as/)
    expect(readdirSync(folder)).toHaveLength(4)
  })

  test('replaces an earlier one only if it or its base has that one’s keys', async () => {
    held = 'aaaacaaaaa'
    await backUp()
    await cli('backup @next')
    expect(await cli('backup @diff --base @next -q')).toMatchObject({ status: 0, stderr: '' })
    await backUp()
    held = 'aaaa.aaaaa'
    expect(await backUp()).toMatchObject({ status: 0, stderr: saying(/held keys of "b".* kept as/) })
  })

  test('is not imported', async () => {
    await backUp()
    expect(await cli('import @diff --bucket b')).toMatchObject({ status: 2, stderr: saying('quorate restore') })
  })
})

describe('the base', () => {
  const UNFIT: [string, () => unknown, string][] = [
    ['missing', () => rmSync(path('full')), 'cannot read'],
    ['empty', () => writeFileSync(path('full'), ''), 'not a backup'],
    ['damaged', () => alter('full', (bytes) => bytes.with(4, 1)), 'checksum does not match'],
    ['truncated', () => alter('full', (bytes) => bytes.subarray(0, -101)), 'truncated'],
    ['unpacked', () => alter('full', (bytes) => gunzipSync(bytes)), 'unpacked'],
    ['differential', () => copyFileSync(path('diff'), path('full')), 'itself a differential backup'],
    ['of another cluster', () => writeBase({ header: {} }), 'different cluster'],
    ['out of order', () => writeBase({}, KEYS.toReversed()), 'lists them; take a full backup'],
    ['partial', () => writeBase({ caveats: { partial: true } }), 'incomplete'],
    ['without a lost key', () => writeBase({ caveats: { lost: 1 } }), 'incomplete'],
    ['salvaged', () => writeBase({ caveats: { salvaged: true } }), 'salvaged'],
    ['from a damaged cluster', () => writeBase({ caveats: { mayLackKeys: true } }), 'may lack keys'],
  ]

  test.each(UNFIT)('is refused before anything is written if it is %s', async (name, spoil, reason) => {
    await backUp()
    spoil()
    const status = name === 'missing' ? 2 : 1
    const files = readdirSync(folder)
    expect(await cli('backup @next --base @full')).toMatchObject({ status, stderr: saying(reason) })
    expect(readdirSync(folder)).toEqual(files)
    const requests = node.seen.length
    for (const flag of ['--overwrite', '--verify'])
      expect(await cli(`restore @diff --base @full ${flag}`)).toMatchObject({ status, stderr: saying(path('full')) })
    expect(node.seen).toHaveLength(requests)
  })

  test('is named with its date if a restore lacks it', async () => {
    await backUp()
    await using base = await opened(path('full'))
    const needs = `${base.header.startedAt}, which was named "${path('full')}"`
    expect(await cli('restore @diff')).toMatchObject({ status: 1, stderr: saying(needs) })
    expect(await cli('restore @full --base @diff')).toMatchObject({ status: 2, stderr: saying('is a full backup') })
    expect(await cli('restore - --base -')).toMatchObject({ status: 2, stderr: saying('cannot both') })
  })

  test('makes a restore unverified if it was unpacked', async () => {
    await backUp()
    alter('full', (bytes) => gunzipSync(bytes))
    const restore = 'restore @diff --base @full --unverified'
    expect(JSON.parse((await cli(`${restore} --verify --json`)).stdout)).toMatchObject({ keys: 8, unverified: true })
    expect(await cli(`${restore} --bucket b --overwrite --prune --yes`)).toMatchObject({
      status: 1,
      stderr: saying('--prune'),
    })
  })

  test('is not overwritten under any name', async () => {
    const bytes = readFileSync(path('full'))
    symlinkSync('full', path('soft'))
    linkSync(path('full'), path('hard'))
    linkSync(path('full'), path('next.partial'))
    await using appended = await open(path('full'), 'a')
    for (const name of ['@full', '@./full', '@soft', '@hard', '@next', `/dev/fd/${appended.fd}`])
      expect(await cli(`backup ${name} --base @soft`)).toMatchObject({
        status: 2,
        stderr: saying('overwrite the base'),
      })
    expect(readFileSync(path('full'))).toEqual(bytes)
  })

  test('has a fitting order if an earlier release wrote it', async () => {
    const recorded = join(import.meta.dirname, '../../system/release/recorded')
    const files = readdirSync(recorded, { recursive: true, encoding: 'utf8' }).filter((one) => one.endsWith('.backup'))
    expect(files).not.toEqual([])
    for (const file of files) {
      await using base = await opened(join(recorded, file))
      await expect(
        checkOrder(base, () => {}),
        file,
      ).resolves.toBeNull()
    }
  })
})
