// The files of export and backup: a partial one is never taken for a whole one, an interrupted one can be continued,
// and a damaged backup is refused before the cluster is contacted.

import { createHash } from 'node:crypto'
import { appendFileSync, existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest'
import { BackupFile, bucketLine, compress, headerLine, trailer } from '../../../src/tools/transfer/backup-format.ts'
import { BrokenInput } from '../../../src/tools/transfer/input/item.ts'
import { fakeCluster, fakeNode, type FakeNode, listing, problem, type Ran, runCli, saying } from '../cli/fake-node.ts'
import { scratchDirectory } from '../cli/started-node.ts'

const PAGES = 5
const KEYS = Array.from({ length: PAGES }, (_, page) => [`${page}a`, `${page}b`])

let node: FakeNode
/** A request whose URL contains this fails. */
let failing: string | null
beforeEach(async () => {
  failing = null
  node = await fakeCluster((request) => {
    const { url } = request
    if (failing !== null && url.includes(failing)) return problem(503, 'quorum-not-met')
    const { pathname, searchParams } = new URL(url, 'http://node')
    if (pathname.split('/').length === 5)
      return { status: 200, headers: { 'content-type': 'text/plain' }, body: pathname }
    const page = Number(searchParams.get('cursor'))
    return listing(request, { keys: KEYS[page] ?? [], cursor: String(page + 1), more: page + 1 < PAGES })
  })
})
afterEach(() => node.close())

function cli(line: string): Promise<Ran> {
  return runCli([...line.split(' '), '--url', node.url, '--retry-for', '0', '--quiet'])
}

const keysIn = (text: string): string[] => [...text.matchAll(/"text":"\/v1\/kv\/([^"]+)"/g)].map(([, key]) => key ?? '')
const keysOf = (...buckets: string[]): string[] => buckets.flatMap((name) => KEYS.flat().map((key) => `${name}/${key}`))

test.each([
  ['export --bucket y', 'y/3b', keysOf('y'), String],
  ['backup --bucket x --bucket y', 'y/3b', keysOf('x', 'y'), gunzipSync],
  ['backup --bucket x --bucket y', 'y/0b', keysOf('x', 'y'), gunzipSync],
])('an interrupted "%s" keeps the earlier file and is resumed (at %s)', async (command, key, all, unpack) => {
  const folder = scratchDirectory()
  const file = join(folder, 'out')
  writeFileSync(file, 'earlier')
  failing = key
  expect(await cli(`${command} ${file}`)).toMatchObject({ status: 4, stderr: saying('--resume') })
  expect(readFileSync(file, 'utf8')).toBe('earlier')
  expect((await cli(`restore --verify ${file}.partial`)).status).toBe(1)
  // A killed process leaves more than its last checkpoint covers.
  appendFileSync(`${file}.partial`, '{"key":"torn')
  failing = `/${all[0]}`
  const resumed = await cli(`${command} ${file} --resume --json`)
  expect([resumed.status, JSON.parse(resumed.stdout)]).toMatchObject([0, { keys: all.length }])
  expect(keysIn(String(unpack(readFileSync(file))))).toEqual(all)
  expect([readdirSync(folder), statSync(file).mode & 0o777]).toEqual([['out'], 0o600])
  if (unpack === gunzipSync) expect((await cli(`restore --verify ${file}`)).stdout).toContain('20 keys in 2 buckets')
})

test('a compressed export is resumed', async () => {
  const file = join(scratchDirectory(), 'out.gz')
  failing = 'y/3b'
  expect((await cli(`export --bucket y ${file}`)).status).toBe(4)
  failing = 'y/0a'
  expect((await cli(`export --bucket y ${file} --resume`)).status).toBe(0)
  expect(keysIn(String(gunzipSync(readFileSync(file))))).toEqual(keysOf('y'))
})

test('only the same command resumes a partial file, and only an unchanged one', async () => {
  const file = join(scratchDirectory(), 'out')
  failing = 'y/3b'
  await cli(`export --bucket y ${file}`)
  failing = null
  expect(existsSync(file)).toBe(false)
  expect(await cli(`export --bucket x ${file} --resume`)).toMatchObject({ status: 1, stderr: saying('other options') })
  writeFileSync(`${file}.partial`, readFileSync(`${file}.partial`, 'utf8').replace('0a', 'XX'))
  expect(await cli(`export --bucket y ${file} --resume`)).toMatchObject({ status: 1, stderr: saying('has changed') })
  expect(await cli(`export --bucket y ${file}`)).toMatchObject({ status: 0, stderr: saying('discarding') })
  expect(keysIn(readFileSync(file, 'utf8'))).toEqual(keysOf('y'))
})

test.each([
  ['backup', '', '--r 1'],
  ['backup', '--r 1', ''],
  ['export', '', '--r 1'],
  ['export', '--r 1', ''],
])('a %s that begins with "%s" and is resumed with "%s" says that it is salvaged', async (command, first, second) => {
  const file = join(scratchDirectory(), 'out')
  failing = 'y/3b'
  expect((await cli(`${command} --bucket y ${file} ${first}`.trim())).status).toBe(4)
  failing = null
  const salvaged = { status: 0, stdout: saying('"salvaged":true'), stderr: saying('may be stale') }
  expect(await cli(`${command} --bucket y ${file} --resume --json ${second}`.trim())).toMatchObject(salvaged)
  if (command === 'export') return
  expect(await cli(`restore --verify --json ${file}`)).toMatchObject(salvaged)
  expect((await cli(`restore --verify ${file}`)).stdout).toContain('10 keys in 1 bucket, salvaged at')
  // The caveats add no line to the text.
  expect(
    String(gunzipSync(readFileSync(file)))
      .trim()
      .split('\n'),
  ).toHaveLength(13)
})

test.each([
  [{ n: 5 }, '2', true],
  [{ n: 5 }, '3', false],
  [{ n: 3, w: 1, r: 'all' }, 'quorum', true],
  [{ n: 5, conflict: 'atomic' }, '2', false],
])('a backup of a bucket with %j and --r %s is salvaged: %s', async (settings, level, isSalvaged) => {
  const cluster = { id: 'c', members: [], buckets: [], floor: 1, preferenceList: [1, 2, 3, 4, 5] }
  const five = await fakeNode((request) =>
    request.url.startsWith('/v1/kv/')
      ? listing(request, { keys: [] })
      : { status: 200, body: { ...cluster, ...settings } },
  )
  onTestFinished(() => five.close())
  const file = join(scratchDirectory(), 'out')
  const saved = await runCli(['backup', file, '--no-snapshot', '--bucket', 'x', '--r', level, '--url', five.url])
  for (const { status, stderr } of [saved, await cli(`restore --verify ${file}`)])
    expect([status, stderr.includes('may be stale')]).toEqual([0, isSalvaged])
})

test.each([
  ['--r 1', { keys: [], partial: true }, 4, '"partial":true', 'no complete replica'],
  ['--r quorum', { keys: ['k'] }, 1, '"lost":1', 'lacks 1 key'],
])('a backup with %s that lacks keys says so when it is verified', async (flags, page, status, field, warning) => {
  await node.close()
  node = await fakeCluster((request) =>
    request.url.includes('x/k') ? problem(500, 'value-lost') : listing(request, page),
  )
  const file = join(scratchDirectory(), 'out')
  expect(await cli(`backup --bucket x ${file} --json ${flags}`)).toMatchObject({ status, stdout: saying(field) })
  expect(await cli(`restore --verify --json ${file}`)).toEqual({
    status: 1,
    stdout: saying(field),
    stderr: saying(warning),
  })
  expect((await cli(`restore --verify ${file}`)).stdout).toContain('some keys are missing')
})

test('a backup of all buckets exits with 4 if too few members answer to list them', async () => {
  await node.close()
  node = await fakeNode(({ url }) =>
    url.includes('all=true') ? problem(503, 'members-unreachable') : { status: 200, body: { id: 'c', members: [] } },
  )
  expect(await cli(`backup ${join(scratchDirectory(), 'out')}`)).toMatchObject({ status: 4, stderr: saying('--r 1') })
})

test('a closed pipe fails a backup or an export, and ends a listing', async () => {
  const piped = (line: string): Promise<Ran> =>
    runCli([...line.split(' '), '--url', node.url], { stdoutIsClosed: true })
  expect([(await piped('keys x')).status, node.seen.length]).toEqual([0, 1])
  for (const line of ['backup - --bucket x', 'export --bucket x'])
    expect(await piped(line)).toMatchObject({ status: 1, stderr: saying('closed the pipe') })
})

test('an export to a pipe that fails ends with a line that is not JSON', async () => {
  failing = 'y/0a'
  expect(await cli('export --bucket y')).toMatchObject({ status: 4, stdout: 'THIS EXPORT IS INCOMPLETE\n' })
  failing = 'y/3b'
  expect(await cli('export --bucket y')).toMatchObject({
    status: 4,
    stdout: saying(/\}\nTHIS EXPORT IS INCOMPLETE\n$/),
  })
})

test('a record that no request can carry is named, and leaves the backup valid', async () => {
  const file = join(scratchDirectory(), 'backup')
  const header = headerLine({
    startedAt: '',
    clusterId: 'c',
    buckets: [{ name: 'x', configured: false, settings: {} }],
  })
  const content = await compress(`${header}${bucketLine('x')}{"key":"..","text":""}\n{"key":"k","text":""}\n`)
  writeFileSync(file, Buffer.concat([content, trailer(createHash('sha256').update(content).digest('hex'))]))
  const ran = await cli(`restore ${file} --keep-settings`)
  expect(ran).toMatchObject({ status: 1, stdout: saying('1 of 2 keys restored'), stderr: saying('key ".." in "x"') })
})

test('a file that cannot be written is a usage error', async () => {
  const folder = scratchDirectory()
  expect(await cli(`backup ${folder}`)).toMatchObject({ status: 2, stderr: saying('it is a directory') })
  expect(await cli(`backup ${folder}/no/file`)).toMatchObject({
    status: 2,
    stderr: saying('no such file or directory'),
  })
})

test('a backup with any byte changed, removed or added is refused before anything is sent', async () => {
  const file = join(scratchDirectory(), 'backup')
  expect((await cli(`backup --bucket x ${file}`)).status).toBe(0)
  const whole = readFileSync(file)
  const flipped = (at: number): Buffer => Buffer.from(whole.with(at, (whole[at] ?? 0) ^ 1))
  await using handle = await open(file, 'r+')
  for (const [at] of whole.entries()) {
    for (const damaged of [flipped(at), whole.subarray(0, at)]) {
      writeFileSync(file, damaged)
      await expect(new BackupFile(handle, damaged.length).checkDigest(() => {})).rejects.toThrow(BrokenInput)
    }
  }
  const requests = node.seen.length
  for (const damaged of [flipped(5), flipped(300), whole.subarray(0, -1), Buffer.concat([whole, whole]), '']) {
    writeFileSync(file, damaged)
    expect(await cli(`restore ${file}`)).toEqual({ status: 1, stdout: '', stderr: saying('nothing was restored') })
  }
  expect(node.seen).toHaveLength(requests)
})
