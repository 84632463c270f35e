// Each point of an archive has what a backup has, and no mishap takes an earlier point.

import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import fs from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Archiver } from '../../../../src/tools/transfer/archive/archiver.ts'
import { Archive, readingOf } from '../../../../src/tools/transfer/archive/points.ts'
import { SnapshotKeeper } from '../../../../src/tools/transfer/dump/snapshot.ts'
import { type Environment, NO_PROGRESS } from '../../../../src/tools/transfer/environment.ts'
import { ClusterConnection } from '../../../../src/tools/transfer/cluster-connection.ts'
import { SeenLosses } from '../../../../src/tools/transfer/seen-losses.ts'
import { openConnection } from '../../../../src/tools/cli/transfers/transfer-command.ts'
import { configure, keyUrl, send } from '../../../system/integration/stored-values.ts'
import { runCli, saying } from '../../cli/fake-node.ts'
import { type Line, readBackup } from '../backups.ts'
import { archivedNode, DAY_MS, withClockAhead } from './archived-node.ts'
import { type Contents, contentsOf } from './point-contents.ts'

const BUCKETS: Record<string, object> = {
  fed: { conflict: 'lww', changesSeconds: 3600 },
  'fed-siblings': { changesSeconds: 3600 },
  plain: { conflict: 'lww' },
  accounts: { conflict: 'atomic' },
}

function countsBetween(before: Contents, after: Contents, bucket: string) {
  const [old, now] = [before, after].map((one) => one.get(bucket) ?? new Map<string, Line>())
  const changed = [...now!].filter(([key, line]) => JSON.stringify(old!.get(key)) !== JSON.stringify(line)).length
  return { changed, deleted: [...old!.keys()].filter((key) => !now!.has(key)).length }
}

test('through writes, deletes, clears and deleted buckets, every point equals a backup of its time', async () => {
  const { url, directory, addPoint, history } = await archivedNode()
  for (const [name, settings] of Object.entries(BUCKETS)) await configure(url, name, settings)
  const step = fc.record({
    bucket: fc.constantFrom(...Object.keys(BUCKETS)),
    key: fc.constantFrom('a', 'b', 'c', 'd', 'e', 'é"\n', 'g', 'h'),
    action: fc.nat(59),
  })
  const rounds = await fc.sample(fc.array(step, { minLength: 6, maxLength: 12 }), { numRuns: 36, seed: 148 })
  const file = join(directory, '..', 'backup')
  const backups: Contents[] = []
  const deleted = new Set<string>()
  for (const [round, steps] of rounds.entries()) {
    for (const { bucket, key, action } of steps) {
      const path = `${url}/v1/buckets/${bucket}`
      if (deleted.delete(bucket)) await configure(url, bucket, BUCKETS[bucket]!)
      if (action === 0) await send('POST', `${path}/clear`)
      else if (action === 1) {
        await send('DELETE', path)
        deleted.add(bucket)
      } else if (action < 20) await fetch(keyUrl(url, bucket, key), { method: 'DELETE' })
      else await send('PUT', keyUrl(url, bucket, key), `${round}`.padEnd(action === 20 ? 300_000 : 0))
    }
    await addPoint()
    expect((await runCli(['backup', file, '--url', url, '--allow-empty'])).status).toBe(0)
    backups.push(readBackup(file))
  }
  for (const [at, backup] of backups.entries()) expect(await contentsOf(directory, at), `point ${at}`).toEqual(backup)
  for (const bucket of ['plain', 'accounts'])
    expect(JSON.parse((await history(bucket)).stdout)).toMatchObject(
      backups.map((backup, at) => countsBetween(backups[at - 1] ?? new Map(), backup, bucket)),
    )
  const states = backups.map((backup) => backup.get('fed')?.get('a') ?? { key: 'a', deleted: true })
  const distinct = states.filter((state, at) => JSON.stringify(state) !== JSON.stringify(states[at - 1]))
  expect(JSON.parse((await history('fed', 'a')).stdout)).toMatchObject(distinct)
  const { points } = await Archive.open(directory)
  expect(Math.max(...points.map(({ files }) => files.length))).toBeLessThanOrEqual(17)
  await addPoint('--keep-all', '0')
  const kept = await Archive.open(directory)
  expect(kept.points.length).toBe(kept.points.at(-1)!.files.length)
  expect(await contentsOf(directory, -1)).toEqual(backups.at(-1))
})

test('every point has whole transactions while money moves', async () => {
  const { db, directory, addPoint } = await archivedNode()
  const accounts = await db.atomic<number>('accounts')
  await accounts.setMany(Array.from({ length: 20 }, (_, at) => [`a${at}`, 100] as const))
  const stop = new AbortController()
  const move = async (from: number) => {
    for (let to = from + 1; !stop.signal.aborted; to += 3)
      await accounts.transaction((tx) => [tx.increment(`a${from}`, -7), tx.increment(`a${to % 20}`, 7)])
  }
  const moving = Promise.all([0, 5, 11].map(move))
  for (let points = 0; points < 4; points++) await addPoint()
  stop.abort()
  await moving
  for (let at = 0; at < 4; at++) {
    const lines = [...(await contentsOf(directory, at)).get('accounts')!.values()]
    expect(lines.reduce((sum, line) => sum + Number(line['text']), 0)).toBe(2000)
  }
})

test('a bucket with a feed is not listed again, and a cache has only its settings', async () => {
  const { url, db, directory, addPoint } = await archivedNode()
  await configure(url, 'fed', BUCKETS['fed']!)
  await configure(url, 'pages', { preset: 'cache' })
  await Promise.all([db.bucket('fed').setMany({ a: 1, b: 2 }), db.bucket('pages').set('home', 1)])
  await addPoint()
  await Promise.all([db.bucket('fed').set('a', 3), db.bucket('fed').delete('b')])
  const ask = vi.spyOn(ClusterConnection.prototype, 'ask')
  onTestFinished(() => ask.mockRestore())
  expect(await addPoint()).toMatchObject({ changed: 1, deleted: 1, isDaily: false })
  const listings = ask.mock.calls.filter(([request]) => typeof request === 'function')
  expect(listings).toEqual([])
  expect((await contentsOf(directory, -1)).get('pages')).toEqual(new Map())
})

test('restore takes the last point before --at, and a daily file alone', async () => {
  const { url, db, directory, cli, addPoint } = await archivedNode()
  const bucket = await db.lww<number>('prices')
  const points = []
  for (const price of [1, 2, 3]) {
    await bucket.set('tea', price)
    points.push(await addPoint())
  }
  const restored = async (...words: string[]) => {
    expect((await cli('restore', '--overwrite', ...words)).status).toBe(0)
    return await bucket.get('tea')
  }
  expect([await restored('--at', points[1]!.endedAt), await restored()]).toEqual([2, 3])
  const [full, difference] = points.map(({ file }) => join(directory, file))
  expect((await runCli(['restore', full!, '--overwrite', '--url', url])).status).toBe(0)
  expect(await bucket.get('tea')).toBe(1)
  expect(await runCli(['restore', difference!, '--base', full!, '--verify'])).toMatchObject({
    status: 1,
    stderr: saying('restore the directory'),
  })
  expect(await cli('restore', '--at', '1h')).toMatchObject({ status: 3, stderr: saying('the first ended at') })
  expect(await cli('restore', '--at', '2027-01-08T10:00')).toMatchObject({ status: 2, stderr: saying('needs a zone') })
})

test.for(['damaged', 'missing'])('a %s file is named, and the other points still restore', async (mishap) => {
  const { db, directory, cli, addPoint } = await archivedNode()
  const bucket = await db.lww<number>('prices')
  const points = []
  for (const price of [1, 2, 3]) {
    await bucket.set('tea', price)
    points.push(await addPoint())
  }
  const file = join(directory, points[1]!.file)
  if (mishap === 'missing') rmSync(file)
  else writeFileSync(file, readFileSync(file).fill(0, 30, 31))
  const refused = await cli('restore', '--overwrite')
  expect(refused).toMatchObject({ status: 1, stderr: saying(points[1]!.file) })
  const [, at] = /--at (\S+)/.exec(refused.stderr) ?? []
  expect((await cli('restore', '--overwrite', '--at', at!)).status).toBe(0)
  expect(await bucket.get('tea')).toBe(1)
  expect(await addPoint()).toMatchObject({ isDaily: true })
  expect((await cli('restore', '--verify')).status).toBe(0)
})

test('a damaged description costs only its own point, and an unfinished point leaves nothing', async () => {
  const { db, directory, cli, addPoint, history } = await archivedNode()
  const bucket = await db.lww<number>('prices')
  await bucket.set('tea', 1)
  const first = await addPoint()
  await bucket.set('coffee', 2)
  await addPoint()
  writeFileSync(join(directory, `${first.file}.point`), 'torn')
  const unfinished = join(directory, '000000003-20270108T000000Z.diff')
  for (const suffix of ['.partial', '.point']) writeFileSync(unfinished + suffix, 'torn')
  expect(await history()).toMatchObject({ status: 1, stderr: saying(`${first.file}.point`) })
  expect((await cli('restore', '--verify')).stdout).toContain('2 keys')
  await addPoint()
  expect(['.partial', '.point'].map((suffix) => existsSync(unfinished + suffix))).toEqual([false, false])
  expect(existsSync(join(directory, first.file))).toBe(true)
})

test('history names a file that later points need, even if its description is gone too', async () => {
  const { directory, addPoint, history } = await archivedNode()
  const { file } = await addPoint()
  await addPoint()
  for (const suffix of ['', '.point']) rmSync(join(directory, file + suffix))
  expect(await history()).toMatchObject({ status: 1, stderr: saying(`${file}" is missing`) })
})

test('a point that is dropped while history reads the archive is no damage', async () => {
  const { directory, addPoint, history } = await archivedNode()
  await addPoint()
  await addPoint()
  const archive = await Archive.open(directory)
  const readFile = vi.spyOn(fs, 'readFile').mockImplementationOnce(async (...args) => {
    readFile.mockRestore()
    syncBuiltinESMExports()
    await archive.remove(archive.points[1]!)
    return fs.readFile(...args)
  })
  syncBuiltinESMExports()
  const { status, stdout } = await history()
  expect([status, JSON.parse(stdout)]).toMatchObject([0, [{ isDaily: true }]])
})

test('a point that was copied under both of its names is whole', async () => {
  const { directory, addPoint, history } = await archivedNode()
  const { file } = await addPoint()
  cpSync(join(directory, file), join(directory, `${file}.partial`))
  await addPoint()
  expect(JSON.parse((await history()).stdout)).toMatchObject([{ file }, { isDaily: false }])
})

test.for([400, -400])('the points of a clock that is %d days ahead take the place of no other', async (days) => {
  const { db, cli, addPoint, history } = await archivedNode()
  const prices = await db.lww<number>('prices')
  const points = []
  for (const [price, shiftMs] of [0, 0, days * DAY_MS, 0].entries()) {
    await prices.set('tea', price)
    points.push(await withClockAhead(shiftMs, addPoint))
  }
  expect(JSON.parse((await history()).stdout)).toHaveLength(4)
  const stretch = ['--from', points[0]!.endedAt, '--to', points[1]!.startedAt]
  expect(JSON.parse((await history(...stretch)).stdout)).toMatchObject(points.slice(0, 2).map(({ file }) => ({ file })))
  expect((await cli('restore', '--overwrite', '--at', points[1]!.endedAt)).status).toBe(0)
  expect(await prices.get('tea')).toBe(1)
  // The later points show that the key has changed again, whatever their dates.
  const undone = await cli('undo', ...stretch, '--bucket', 'prices', '--yes')
  expect(undone).toMatchObject({
    status: 4,
    stdout: saying(`between ${points[0]!.startedAt} and ${points[1]!.endedAt}`),
  })
  expect(await prices.get('tea')).toBe(1)
  expect((await cli('restore', '--overwrite')).status).toBe(0)
  expect(await prices.get('tea')).toBe(3)
})

test('the last daily point before a bucket was emptied outstays --keep', async () => {
  const { db, directory, addPoint } = await archivedNode()
  const prices = await db.lww<number>('prices')
  const sizesOn = async (day: number) => {
    await withClockAhead(day * DAY_MS, () => addPoint('--keep', '40h', '--keep-all', '0'))
    return (await Archive.open(directory)).points.map(({ sizes }) => sizes[0]?.keys)
  }
  await prices.setMany({ tea: 1, coffee: 2 })
  await sizesOn(0)
  await prices.deleteMany(['tea', 'coffee'])
  expect([await sizesOn(1), await sizesOn(2), await sizesOn(3), await sizesOn(4)]).toEqual([
    [2, 0],
    [2, 0, 0],
    [2, 0, 0],
    [0, 0],
  ])
})

test('a full disk and another cluster add no point, and change no file', async () => {
  const [{ db, directory, cli, addPoint }, other] = await Promise.all([archivedNode(), archivedNode()])
  await db.bucket('prices').set('tea', 1)
  await addPoint()
  const files = readdirSync(directory)
  const statfs = vi.spyOn(fs, 'statfs').mockResolvedValue({ bsize: 4096, blocks: 100_000, bavail: 10_000 } as never)
  syncBuiltinESMExports()
  const onFullDisk = await cli('archive', '--once')
  statfs.mockRestore()
  syncBuiltinESMExports()
  expect(onFullDisk).toMatchObject({ status: 1, stderr: saying('free in the file system') })
  const confirm = vi.spyOn(ClusterConnection, 'open').mockImplementationOnce(async (...args) => {
    confirm.mockRestore()
    return Object.assign(await ClusterConnection.open(...args), { clusterId: 'another' })
  })
  expect(await runCli(['archive', directory, '--url', other.url])).toMatchObject({
    status: 1,
    stderr: saying('is the archive of the cluster'),
  })
  expect(readdirSync(directory)).toEqual(files)
})

test('without a snapshot, a point repeats its atomic buckets and does not count for them', async () => {
  const { db, directory, cli, addPoint } = await archivedNode()
  const [accounts, prices] = await Promise.all([db.atomic<number>('accounts'), db.lww<number>('prices')])
  await Promise.all([accounts.set('ada', 1), prices.set('tea', 1)])
  const first = await addPoint()
  await Promise.all([accounts.set('ada', 2), prices.set('tea', 2)])
  const take = vi.spyOn(SnapshotKeeper.prototype, 'take')
  onTestFinished(() => take.mockRestore())
  take.mockResolvedValueOnce({ type: 'refused', reason: 'a join', mayPass: false })
  expect(await cli('archive', '--once')).toMatchObject({
    status: 4,
    stderr: saying('"accounts" cannot be read, so the point repeats it'),
  })
  const contents = await contentsOf(directory, -1)
  expect([contents.get('accounts')?.get('ada'), contents.get('prices')?.get('tea')]).toMatchObject([
    { text: '1' },
    { text: '2' },
  ])
  const undo = (bucket: string) => cli('undo', '--from', first.endedAt, '--to', first.endedAt, '--bucket', bucket, '-y')
  const count = async (): Promise<number> => (await Archive.open(directory)).points.length
  expect([(await undo('prices')).status, await prices.get('tea'), await count()]).toEqual([0, 1, 2])
  // The atomic bucket needs a further point.
  expect([(await undo('accounts')).status, await accounts.get('ada'), await count()]).toEqual([0, 1, 3])
})

test('a running archive keeps a second one out, and names the buckets without a feed', async () => {
  const { url, db, directory, cli } = await archivedNode()
  await db.bucket('prices').set('tea', 1)
  const warnings: string[] = []
  let points = 0
  const stop = new AbortController()
  const env = {
    connect: () => openConnection({ url, retryFor: 30 }, { env: {} } as never, () => {}),
    warn: (line) => void warnings.push(line),
    note() {
      if (++points === 3) stop.abort()
    },
    startProgress: async () => NO_PROGRESS,
  } satisfies Partial<Environment>
  await using archiver = await Archiver.open(directory, { keepAllMs: 0, keepMs: 0, names: [] }, env as never)
  await archiver.run({ everyMs: 1 }, stop.signal)
  expect(warnings).toEqual([saying(/"prices" are delayed.*all keys of "prices"/)])
  const archive = await Archive.open(directory)
  expect(archiver.lastPointMs).toBe(Date.parse(readingOf([], archive.points.at(-1)!, 'prices').startedAt))
  expect((await cli('restore', '--verify')).status).toBe(0)
})

test('a point of one bucket says nothing about the others', async () => {
  const { db, cli, addPoint, history } = await archivedNode()
  await Promise.all([db.bucket('a').set('key', 1), db.bucket('b').set('key', 1)])
  const { endedAt } = await addPoint()
  expect(await addPoint('--bucket', 'a')).toMatchObject({ deleted: 0 })
  expect(JSON.parse((await history('b', 'key')).stdout)).toMatchObject([{ text: '1' }])
  expect(await cli('restore', '--verify')).toMatchObject({ status: 0, stderr: saying(`--at ${endedAt}`) })
  await db.bucket('b').delete('key')
  expect((await cli('restore', '--bucket', 'b')).stderr).not.toContain('may lack keys')
  expect(await db.bucket('b').get('key')).toBe(1)
})

test('after a loss, restore names the last point from before it', async () => {
  const { db, cli, addPoint } = await archivedNode()
  await db.bucket('prices').set('tea', 1)
  const { endedAt } = await addPoint()
  vi.spyOn(SeenLosses.prototype, 'hasAny', 'get').mockReturnValue(true)
  expect(await cli('archive', '--once')).toMatchObject({ status: 1, stderr: saying('may lack keys') })
  expect(await cli('restore')).toMatchObject({ status: 0, stderr: saying(`--at ${endedAt}`) })
})

test('a run without --keep keeps as long as the one before', async () => {
  const { directory, addPoint } = await archivedNode()
  await addPoint('--keep', '90d', '--keep-all', '1h')
  await addPoint()
  expect((await Archive.open(directory)).points[1]!.retention).toEqual({ keepMs: 90 * 864e5, keepAllMs: 2 * 864e5 })
})
