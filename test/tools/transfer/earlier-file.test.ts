// An export or a backup never replaces a better file in silence.

import { lstatSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { fakeCluster, listing, problem, type Ran, runCli, saying } from '../cli/fake-node.ts'
import { scratchDirectory } from '../cli/started-node.ts'
import { servedNode } from './served-node.ts'

let url: string
let folder: string
let file: string

const cli = (line: string): Promise<Ran> => runCli([...line.split(' '), '--url', url])
const keptFiles = (): Buffer[] =>
  readdirSync(folder)
    .filter((name) => join(folder, name) !== file)
    .map((name) => readFileSync(join(folder, name)))

async function save(line: string): Promise<Buffer> {
  expect(await cli(`${line} ${file} -q`)).toMatchObject({ status: 0 })
  return readFileSync(file)
}

/** Stores the keys `${prefix}0` and so on. */
async function fill(bucket: string, prefix: string, count: number, fields: object = {}): Promise<void> {
  const lines = Array.from({ length: count }, (_, at) => JSON.stringify({ key: prefix + at, text: 'v', ...fields }))
  const ran = await runCli(['import', '-', '--bucket', bucket, '--url', url], { stdin: lines.join('\n') })
  expect(ran.status, ran.stderr).toBe(0)
}

async function drop(bucket: string, prefix: string): Promise<void> {
  expect((await fetch(`${url}/v1/kv/${bucket}?prefix=${prefix}`, { method: 'DELETE' })).ok).toBe(true)
}

beforeEach(async () => {
  url = (await servedNode()).url
  folder = scratchDirectory()
  file = join(folder, 'out')
  for (const key of ['orders a1', 'orders b1', 'orders b2', 'users u']) await cli(`put ${key} tea`)
})

describe.each([
  ['backup', 'out'],
  ['export', 'out'],
  ['export', 'out.gz'],
])('%s to %s', (command, name) => {
  beforeEach(() => void (file = join(folder, name)))

  test.each(['', ' --r 1', ' --resume'])('of an unknown bucket%s keeps a file with keys', async (flags) => {
    const good = await save(`${command} --bucket orders`)
    expect(await cli(`${command} ${file} --bucket order${flags}`)).toEqual({
      status: 1,
      stdout: '',
      stderr: saying(/^[^\n]*"order" has neither keys nor settings.*nearest bucket is "orders".*--allow-empty.*\n$/),
    })
    expect([readFileSync(file), keptFiles()]).toEqual([good, []])
  })

  test('of an unknown bucket only warns with --allow-empty, or if the file holds no keys', async () => {
    const good = await save(`${command} --bucket orders`)
    for (const flags of [' --allow-empty', ''])
      expect(await cli(`${command} ${file} --bucket order${flags}`)).toMatchObject({
        status: 0,
        stderr: saying('"order" holds no keys'),
      })
    expect([readFileSync(file).equals(good), keptFiles()]).toEqual([false, []])
  })

  test('of an empty bucket with settings succeeds, and keeps the earlier file once', async () => {
    const good = await save(`${command} --bucket orders`)
    await cli('bucket fresh conflict=lww')
    expect(await cli(`${command} ${file} --bucket fresh`)).toMatchObject({ status: 0, stderr: saying('is kept as') })
    await save(`${command} --bucket fresh`)
    expect(keptFiles()).toEqual([good])
  })

  test('keeps the file if less than half of the keys are left, and not before', async () => {
    await save(`${command} --bucket orders`)
    await cli('delete orders a1')
    expect(await cli(`${command} ${file} --bucket orders -q`)).toMatchObject({ status: 0, stderr: '' })
    await cli('put orders a1 tea')
    const good = await save(`${command} --bucket orders`)
    for (const key of ['b1', 'b2']) await cli(`delete orders ${key}`)
    expect(await cli(`${command} ${file} --bucket orders`)).toMatchObject({ status: 0, stderr: saying('is kept as') })
    expect(keptFiles()).toEqual([good])
  })

  test('keeps the file if a third of many keys is missing', async () => {
    await fill('orders', 'x', 1200)
    await fill('orders', 'y', 600)
    const good = await save(`${command} --bucket orders`)
    await drop('orders', 'y')
    await save(`${command} --bucket orders`)
    expect(keptFiles()).toEqual([good])
  })

  test('keeps the files of the first and the latest loss', async () => {
    const good: Buffer[] = []
    for (const prefix of ['x', 'y']) {
      await fill('orders', prefix, 30)
      good.push(await save(`${command} --bucket orders`))
      await drop('orders', prefix)
      await save(`${command} --bucket orders`)
    }
    expect(new Set(keptFiles())).toEqual(new Set(good))
  })

  test('keeps only the latest file of a bucket whose keys are all new each time', async () => {
    const saved: Buffer[] = []
    for (const prefix of ['x', 'y', 'z']) {
      await fill('queue', prefix, 30)
      saved.push(await save(`${command} --bucket queue`))
      await drop('queue', prefix)
    }
    expect(keptFiles()).toEqual([saved[1]])
  })

  test('keeps no file for the keys of a cache', async () => {
    await cli('bucket pages conflict=lww durability=memory eviction=true')
    await fill('pages', 'p', 30)
    await save(`${command} --bucket pages`)
    await drop('pages', 'p')
    await save(`${command} --bucket pages`)
    expect(keptFiles()).toEqual([])
  })

  test.each([1, 10_000])('keeps no file for expired values of %i bytes', async (bytes) => {
    const expiresAtMs = Date.now() + 3_600_000
    await fill('orders', 's', 30, { text: 'v'.repeat(bytes), expiresAt: new Date(expiresAtMs).toISOString() })
    await save(`${command} --bucket orders`)
    await drop('orders', 's')
    const now = vi.spyOn(Date, 'now').mockReturnValue(expiresAtMs + 1000)
    onTestFinished(() => now.mockRestore())
    await save(`${command} --bucket orders`)
    expect(keptFiles()).toEqual([])
  })

  test('that lacks a lost key keeps the earlier file', async () => {
    let isLost = false
    const node = await fakeCluster((request) => {
      if (!request.url.includes('x/')) return listing(request, { keys: ['j', 'k'] })
      return isLost && request.url.includes('x/k') ? problem(500, 'value-lost') : { status: 200, body: 'v' }
    })
    onTestFinished(() => node.close())
    url = node.url
    const good = await save(`${command} --bucket x`)
    isLost = true
    expect(await cli(`${command} ${file} --bucket x`)).toMatchObject({ status: 1, stderr: saying('is kept as') })
    expect(keptFiles()).toEqual([good])
  })
})

test('queues that shrink every other night keep few files, and never displace the last copy of lost keys', async () => {
  const queues = [['a'], ['a', 'b'], ['b'], ['a', 'b'], ['a'], ['a', 'b']]
  const saved: Buffer[] = []
  for (const [night, names] of queues.entries()) {
    for (const name of names) await fill(name, `job${night}-`, 30 + night)
    if (night === 2) await fill('invoices', 'i', 40)
    saved.push(await save('backup'))
    for (const name of night === 2 ? [...names, 'invoices'] : names) await drop(name, name === 'invoices' ? 'i' : 'job')
    await save('backup')
  }
  // The first loss of each of the three buckets, and the latest of the two queues.
  const nights = keptFiles().map((kept) => saved.findIndex((one) => one.equals(kept)))
  expect(nights.toSorted((x, y) => x - y)).toEqual([0, 1, 2, 5, 5])
})

test('a smaller loss, or a change of the remaining keys, does not displace the last copy of a larger one', async () => {
  const keys = (prefix: string, length: number): Buffer =>
    Buffer.from(Array.from({ length }, (_, at) => `${JSON.stringify({ key: prefix + at, text: 'v' })}\n`).join(''))
  const [first, second] = [keys('x', 500), keys('y', 500)]
  await fill('orders', 'left', 2)
  for (const earlier of [first, second, keys('a', 2), keys('b', 9), keys('c', 9)]) {
    writeFileSync(file, earlier)
    await save('export --bucket orders')
  }
  expect(keptFiles()).toEqual(expect.arrayContaining([first, second]))
})

test('every loss of a thousand keys keeps its file', async () => {
  const good: Buffer[] = []
  for (const prefix of ['x', 'y', 'z']) {
    const lines = Array.from({ length: 1100 }, (_, at) => JSON.stringify({ key: prefix + at, text: 'v' }))
    writeFileSync(file, lines.join('\n'))
    good.push(readFileSync(file))
    await save('export --bucket orders')
  }
  expect(new Set(keptFiles())).toEqual(new Set(good))
})

test('one unknown bucket among known ones keeps a backup, even an unpacked one', async () => {
  const unpacked = gunzipSync(await save('backup'))
  writeFileSync(file, unpacked)
  expect(await cli(`backup ${file} --bucket orders --bucket Users`)).toMatchObject({
    status: 1,
    stderr: saying('nearest bucket is "users"'),
  })
  expect(readFileSync(file)).toEqual(unpacked)
})

test.each([
  ['export --bucket orders', 'export --bucket orders --prefix c', 'the new export has no keys'],
  ['backup', 'backup --bucket orders', '"users", which --bucket leaves out'],
  ['backup', 'export --bucket orders', 'held a backup'],
  ['backup', 'backup --r 1', 'read with a quorum'],
])('the file of "%s" is kept once when "%s" takes its name', async (first, second, why) => {
  const good = await save(first)
  expect(await cli(`${second} ${file}`)).toMatchObject({ status: 0, stderr: saying(why) })
  await save(second)
  expect(keptFiles()).toEqual([good])
})

test('a backup keeps the file if one bucket has lost its keys, however the others have grown', async () => {
  await fill('größe', 'é', 1500)
  const good = await save('backup')
  await fill('orders', 'new', 3000)
  await drop('größe', '%C3%A92')
  writeFileSync(`${file}.copy`, good)
  expect(await cli(`backup ${file}.copy -q`)).toMatchObject({ status: 0, stderr: '' })
  for (const digit of [1, 3, 4]) await drop('größe', `%C3%A9${digit}`)
  expect(await cli(`backup ${file}`)).toMatchObject({
    status: 0,
    stderr: saying('held keys of "größe", many of which'),
  })
  expect(keptFiles()).toContainEqual(good)
})

test.each(['x.csv', 'x.TSV.gz', 'x.xlsx', 'x.zip'])('export refuses the name %s', async (name) => {
  const ran = await cli(`export ${join(folder, name)} --bucket orders`)
  expect([ran.status, ran.stderr, readdirSync(folder)]).toEqual([2, saying('use .jsonl'), []])
})

test('an empty export keeps a file of another kind', async () => {
  writeFileSync(file, 'id,name\n1,Alice\n')
  expect(await cli(`export ${file} --bucket none`)).toMatchObject({ status: 0, stderr: saying('held other data') })
  expect(keptFiles().map(String)).toEqual(['id,name\n1,Alice\n'])
})

test('a kept backup of another cluster is not replaced by the next one', async () => {
  const other = await fakeCluster((request) => listing(request, { keys: [] }))
  onTestFinished(() => other.close())
  const good = await save('backup')
  for (let round = 0; round < 2; round++) {
    await runCli(['backup', file, '--bucket', 'x', '--allow-empty', '--url', other.url])
    await save('backup --bucket users')
  }
  expect(keptFiles()).toHaveLength(4)
  expect(keptFiles()).toContainEqual(good)
})

test('a link stays a link, whether its target exists or not', async () => {
  symlinkSync('target', file)
  for (let round = 0; round < 2; round++) await save('export --bucket users')
  expect([lstatSync(file).isSymbolicLink(), readdirSync(folder)]).toEqual([true, ['out', 'target']])
})
