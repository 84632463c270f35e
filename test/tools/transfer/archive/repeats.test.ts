// A bucket that cannot be read, or whose turn has not come, holds up no other, and no command takes it for current.

import { readdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { openConnection } from '../../../../src/tools/cli/transfers/transfer-command.ts'
import { CommandError } from '../../../../src/tools/command/exit-status.ts'
import { Archiver } from '../../../../src/tools/transfer/archive/archiver.ts'
import { Archive } from '../../../../src/tools/transfer/archive/points.ts'
import { Spool } from '../../../../src/tools/transfer/archive/spool.ts'
import { BackupFile } from '../../../../src/tools/transfer/backup-format.ts'
import { ClusterConnection } from '../../../../src/tools/transfer/cluster-connection.ts'
import { SnapshotKeeper } from '../../../../src/tools/transfer/dump/snapshot.ts'
import { configure } from '../../../system/integration/stored-values.ts'
import { runCli, saying } from '../../cli/fake-node.ts'
import { scratchDirectory } from '../../cli/started-node.ts'
import { type ArchivedNode, archivedNode, DAY_MS, withClockAhead } from './archived-node.ts'
import { contentsOf } from './point-contents.ts'

/** Fails the requests whose path matches. It records how long each would have been retried. */
function refusing(pattern: RegExp): Disposable & { retryMs: number[] } {
  const ask = Reflect.get(ClusterConnection.prototype, 'ask')
  const retryMs: number[] = []
  const spy = vi.spyOn(ClusterConnection.prototype, 'ask')
  spy.mockImplementation(async function (this: ClusterConnection, request, limitMs) {
    const { path } = typeof request === 'function' ? request({ index: 0 } as never) : request
    if (!pattern.test(path)) return await ask.call(this, request, limitMs)
    retryMs.push(limitMs ?? this.retryMs)
    throw new CommandError('no replica answers', 4)
  })
  return { retryMs, [Symbol.dispose]: () => spy.mockRestore() }
}

/** Runs an archive, and calls `onPoint` after each point until that returns false. Returns the warnings. */
async function running({ url, directory }: ArchivedNode, onPoint: (archiver: Archiver) => boolean): Promise<string[]> {
  const stop = new AbortController()
  const warnings: string[] = []
  const env = {
    connect: () => openConnection({ url, retryFor: 30 }, { env: {} } as never, () => {}),
    warn: (line: string) => void warnings.push(line),
    note: () => onPoint(archiver) || stop.abort(),
  }
  await using archiver = await Archiver.open(
    directory,
    { keepAllMs: undefined, keepMs: undefined, names: [] },
    env as never,
  )
  await archiver.run({ everyMs: 100 }, stop.signal)
  return warnings
}

const manyKeys = (count: number, value: string) => Array.from({ length: count }, (_, at) => [`k${at}`, value] as const)

test('a bucket that fails after its first page is repeated whole, in every kind of file', async () => {
  const { db, directory, cli, addPoint, history } = await archivedNode()
  const [scratch, orders] = await Promise.all([db.lww<string>('scratch'), db.lww<number>('orders')])
  await scratch.setMany(manyKeys(150, 'first'))
  await addPoint()
  await Promise.all([scratch.set('k1', 'second'), scratch.delete('k2')])
  const read = await addPoint()
  const saved = (await contentsOf(directory, -1)).get('scratch')
  await scratch.setMany(manyKeys(150, 'unseen'))
  using refusal = refusing(/^\/v1\/kv\/scratch.*cursor=/)
  for (let point = 0; point < 17; point++) {
    await orders.set('last', point)
    const once = await withClockAhead(point === 16 ? DAY_MS : 0, () => cli('archive', '--once'))
    expect(once).toMatchObject({ status: 4, stderr: saying('"scratch" cannot be read') })
    const contents = await contentsOf(directory, -1)
    expect([contents.get('scratch'), contents.get('orders')?.get('last')?.['text']]).toEqual([saved, `${point}`])
  }
  expect([refusal.retryMs[0], refusal.retryMs.at(-1)]).toEqual([30_000, 300])
  const { points } = await Archive.open(directory)
  expect(points.slice(-3).map(({ files }) => files.length)).toEqual([2, 3, 1])
  expect((JSON.parse((await history('scratch')).stdout) as unknown[]).at(-1)).toMatchObject({
    repeats: ['scratch'],
    changed: 0,
  })
  expect((await runCli(['history', directory])).stdout).toContain('repeats "scratch"')
  const copy = await runCli(['restore', join(directory, points.at(-1)!.files[0].name), '--verify'])
  expect(copy).toMatchObject({ status: 0, stderr: saying(`repeats "scratch" from ${read.startedAt}`) })
})

test('an unreadable bucket that no point has is left out, and counts neither as empty nor as current', async () => {
  const node = await archivedNode()
  const { db, cli, addPoint, history } = node
  await Promise.all([db.bucket('scratch').set('a', 1), db.bucket('orders').set('a', 1)])
  {
    using _refusal = refusing(/^\/v1\/kv\/scratch/)
    expect(await cli('archive', '--once')).toMatchObject({ status: 4, stderr: saying('leaves it out') })
    const metrics: number[] = []
    await running(node, ({ lastPointMs }) => metrics.push(lastPointMs) < 1)
    expect(metrics).toEqual([0])
  }
  expect(await cli('restore', '--verify')).toMatchObject({ stderr: saying('lacks "scratch"') })
  const [{ endedAt }] = JSON.parse((await history()).stdout) as [{ endedAt: string }]
  await addPoint()
  expect(JSON.parse((await history('scratch', 'a')).stdout)).toMatchObject([{ text: '1' }])
  const undone = await cli('undo', '--from', endedAt, '--to', 'now', '--bucket', '*', '--prune', '--yes')
  expect([undone.status, await db.bucket('scratch').get('a')]).toEqual([3, 1])
})

test('an atomic bucket without a snapshot does not keep those of another n from theirs', async () => {
  const { url, db, directory, cli, addPoint } = await archivedNode()
  await configure(url, 'scratch', { conflict: 'atomic', n: 1 })
  const accounts = await db.atomic<number>('accounts')
  await addPoint()
  await accounts.set('ada', 1)
  const take = Reflect.get(SnapshotKeeper.prototype, 'take')
  using _take = vi.spyOn(SnapshotKeeper.prototype, 'take').mockImplementation(async function (
    this: SnapshotKeeper,
    names,
  ) {
    return names.includes('scratch')
      ? { type: 'refused', reason: 'down', mayPass: false }
      : await take.call(this, names)
  })
  expect(JSON.parse((await cli('archive', '--once', '--json')).stdout)).toMatchObject({ repeats: ['scratch'] })
  expect((await contentsOf(directory, -1)).get('accounts')?.size).toBe(1)
})

test('a feed that refuses the command is replaced by a listing', async () => {
  const { url, db, cli, addPoint } = await archivedNode()
  await configure(url, 'fed', { conflict: 'lww', changesSeconds: 3600 })
  await addPoint()
  await db.bucket('fed').set('a', 1)
  using _refusal = refusing(/^\/v1\/changes/)
  const { status, stdout, stderr } = await cli('archive', '--once', '--json')
  expect([status, JSON.parse(stdout), stderr]).toMatchObject([0, { changed: 1 }, saying('listed instead')])
})

test('a large bucket waits for its turn across a restart, and its part of the base is not read again', async () => {
  const node = await archivedNode()
  const { db, directory, addPoint } = node
  const large = await db.lww<string>('large')
  await large.setMany(manyKeys(40, 'x'.repeat(500_000)))
  await db.bucket('small').set('a', 1)
  // A later time makes the bucket due, so the clock stands still.
  const { startedAt } = await addPoint()
  const clock = vi.spyOn(Date.prototype, 'toISOString').mockReturnValue(startedAt)
  onTestFinished(() => clock.mockRestore())
  using checkDigest = vi.spyOn(BackupFile.prototype, 'checkDigest')
  using textIn = vi.spyOn(BackupFile.prototype, 'textIn')
  const metrics: number[] = []
  const warnings = await running(node, ({ lastPointMs }) => metrics.push(lastPointMs) < 3)
  const { points } = await Archive.open(directory)
  expect(points.map(({ repeats }) => repeats)).toEqual([[], ['large'], ['large'], ['large']])
  expect([warnings, metrics.at(-1)]).toEqual([[saying('"large" are delayed')], Date.parse(startedAt)])
  expect(checkDigest).toHaveBeenCalledTimes(3)
  expect(Math.max(...textIn.mock.calls.map(([{ from, to }]) => from - to))).toBeLessThan(1000)
  expect(await addPoint()).toMatchObject({ repeats: [] })
})

test('a running archive finds silent damage at its next daily point', async () => {
  const node = await archivedNode()
  await node.db.bucket('prices').set('tea', 1)
  const file = join(node.directory, (await node.addPoint()).file)
  utimesSync(file, 1, 1)
  const now = vi.spyOn(Date, 'now')
  onTestFinished(() => now.mockRestore())
  let points = 0
  const warnings = await running(node, () => {
    writeFileSync(file, readFileSync(file).fill(0xff, 4, 5))
    utimesSync(file, 1, 1)
    now.mockImplementation(() => new Date().getTime() + DAY_MS)
    return ++points < 2
  })
  expect(warnings).toContainEqual(saying('checksum does not match'))
})

test('the spool moves what exceeds its memory to files, and leaves none', async () => {
  const directory = scratchDirectory()
  {
    await using spool = new Spool(join(directory, 'point.partial'))
    await spool.keep(Buffer.alloc(64 * 1024 * 1024))
    const bytes = Buffer.alloc(100, 'piece ')
    const [taken] = [await spool.keep(bytes), await spool.keep(bytes)]
    expect(readdirSync(directory)).toHaveLength(2)
    expect(await spool.take(taken)).toEqual(bytes)
  }
  expect(readdirSync(directory)).toEqual([])
})

test('an undo that an unreadable bucket stops says how to undo the others', async () => {
  const { db, cli, addPoint } = await archivedNode()
  const [scratch, orders] = await Promise.all([db.lww<number>('acme.scratch'), db.lww<number>('acme.orders')])
  await Promise.all([scratch.set('k', 1), orders.set('k', 1)])
  const { endedAt } = await addPoint()
  await orders.set('k', 2)
  using _outage = refusing(/^\/v1\/kv\/acme\.scratch\?/)
  const refused = await cli('undo', '--from', endedAt, '--to', 'now', '--bucket', 'acme.*', '--yes')
  expect(refused).toMatchObject({ status: 3, stderr: saying('current keys of "acme.scratch"') })
  const [, advice = ''] = /for the other buckets, pass (.*)/.exec(refused.stderr) ?? []
  expect((await cli('undo', ...advice.split(' '), '--yes')).status).toBe(0)
  expect(await orders.get('k')).toBe(1)
})
