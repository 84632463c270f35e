// A command that needs a new point asks the running archive for it, or adds it if none is running.

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { openConnection } from '../../../../src/tools/cli/transfers/transfer-command.ts'
import { CommandError, EXIT } from '../../../../src/tools/command/exit-status.ts'
import { lockArchive } from '../../../../src/tools/transfer/archive/archive-lock.ts'
import { Archiver } from '../../../../src/tools/transfer/archive/archiver.ts'
import { Archive } from '../../../../src/tools/transfer/archive/points.ts'
import { type Environment, NO_PROGRESS } from '../../../../src/tools/transfer/environment.ts'
import { runCli, saying } from '../../cli/fake-node.ts'
import { quotedCommands } from '../advice.ts'
import { type ArchivedNode, archivedNode, DAY_MS, withClockAhead } from './archived-node.ts'

const WAITING = 'waiting for a point'

/** The price of tea is 1 in the archive's only point. `deploy` sets it to 0. */
async function shop(...archiveFlags: string[]) {
  const node = await archivedNode()
  const prices = await node.db.lww<number>('prices')
  await prices.set('tea', 1)
  const { endedAt } = await node.addPoint(...archiveFlags)
  const times = ['--from', endedAt, '--to', 'now']
  const listKeys = (...words: string[]) => runCli(['history', node.directory, 'prices', '--keys', ...times, ...words])
  const undo = () => node.cli('undo', '--bucket', 'prices', '--yes', ...times)
  const once = (...words: string[]) => node.cli('archive', '--once', ...words)
  return { ...node, prices, deploy: () => prices.set('tea', 0), listKeys, undo, once }
}

/** Resolves after its first point. It then adds only those that are requested. */
async function runningArchive({ url, directory }: ArchivedNode, names: readonly string[] = []) {
  const first = Promise.withResolvers<void>()
  let failure: CommandError | null = null
  const env = {
    connect: () =>
      failure ? Promise.reject(failure) : openConnection({ url, retryFor: 30 }, { env: {} } as never, () => {}),
    warn() {},
    note(line) {
      if (line.startsWith('the point')) first.resolve()
    },
    startProgress: async () => NO_PROGRESS,
  } satisfies Partial<Environment>
  const archiver = await Archiver.open(directory, { keepAllMs: undefined, keepMs: undefined, names }, env as never)
  const stop = new AbortController()
  const running = archiver.run({ everyMs: DAY_MS }, stop.signal)
  await Promise.race([first.promise, running])
  return {
    failWith: (error: CommandError | null) => void (failure = error),
    async [Symbol.asyncDispose]() {
      stop.abort()
      await running.finally(() => archiver[Symbol.asyncDispose]())
    },
  }
}

const requestFiles = (directory: string): string[] => readdirSync(join(directory, '.requests'))

test('a running archive adds the point for history, undo and --once', async () => {
  const node = await shop()
  await using _archive = await runningArchive(node)
  await node.deploy()
  expect(await node.listKeys()).toEqual({ status: 0, stdout: 'tea\n', stderr: saying(WAITING) })
  expect(await node.undo()).toMatchObject({ status: 0, stderr: saying(WAITING) })
  expect(await node.prices.get('tea')).toBe(1)
  expect(await node.once()).toMatchObject({ status: 0, stdout: saying('1 changed'), stderr: saying(WAITING) })
  expect((await Archive.open(node.directory)).points).toHaveLength(5)
  expect(requestFiles(node.directory)).toEqual([])
})

test('the point of a running archive whose clock is behind still ends the stretch', async () => {
  const node = await shop()
  await using _archive = await runningArchive(node)
  await node.deploy()
  // The commands read `Date.now`, and the archive's points are dated without it.
  using _clock = vi.spyOn(Date, 'now').mockImplementation(() => new Date().getTime() + 30_000)
  expect(await node.listKeys()).toMatchObject({ status: 0, stdout: 'tea\n' })
  expect(await node.undo()).toMatchObject({ status: 0, stdout: saying('1 key put back') })
})

test('a command reports why the running archive has added no point', async () => {
  const node = await shop()
  await using archive = await runningArchive(node)
  await node.deploy()
  archive.failWith(new CommandError('too few replicas', EXIT.quorumNotMet))
  const failed = { status: 4, stderr: saying('the running archive has failed: too few replicas') }
  expect(await Promise.all([node.listKeys(), node.undo(), node.once()])).toMatchObject([failed, failed, failed])
  expect(await node.prices.get('tea')).toBe(0)
  archive.failWith(null)
  expect((await node.undo()).status).toBe(0)
})

test.for([
  ['undo', { status: 0, stdout: saying('1 key put back') }],
  ['once', { status: 0, stdout: saying('1 changed') }],
  ['listKeys', { status: 3, stderr: saying('add one with') }],
] as const)('%s goes on alone if the archive stops while its request waits', async ([command, result]) => {
  const node = await shop()
  await node.deploy()
  const options = { keepAllMs: undefined, keepMs: undefined, names: [] }
  const silent = await Archiver.open(node.directory, options, { warn() {} } as never)
  const asking = node[command]()
  await expect.poll(() => requestFiles(node.directory)).toEqual([saying(/\.request$/)])
  await silent[Symbol.asyncDispose]()
  expect(await asking).toMatchObject(result)
  expect(requestFiles(node.directory)).toEqual([])
})

test('a second archive exits beside a running one, but waits for a command that adds a single point', async () => {
  const node = await shop()
  const single = await lockArchive(node.directory)
  const starting = runningArchive(node)
  await expect.poll(() => requestFiles(node.directory)).toEqual([saying(/\.request$/)])
  await single![Symbol.asyncDispose]()
  await using _archive = await starting
  expect(await node.cli('archive')).toMatchObject({ status: 1, stderr: saying('another "quorate archive" is adding') })
})

test('a command ends with advice if the holder of the lock begins no point for ten minutes', async () => {
  const node = await shop()
  await using _silent = await lockArchive(node.directory)
  const asking = node.once()
  await expect.poll(() => requestFiles(node.directory)).toEqual([saying(/\.request$/)])
  let nowMs = performance.now()
  using _clock = vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 200_000))
  expect(await asking).toMatchObject({ status: 1, stderr: saying(/still waiting[^]*10 minutes; if it is frozen/) })
  expect(requestFiles(node.directory)).toEqual([])
})

test('without a running archive, undo adds a point of the archive’s buckets, and drops none', async () => {
  const flags = ['--bucket', 'prices', '--bucket', 'acme.*', '--keep-all', '0', '--keep', '1h']
  const node = await archivedNode()
  const prices = await node.db.lww<number>('prices')
  await Promise.all([
    prices.set('tea', 1),
    node.db.bucket('acme.notes').set('a', 1),
    node.db.bucket('other').set('a', 1),
  ])
  const { endedAt } = await node.addPoint(...flags)
  await prices.set('tea', 0)
  // A daily point would otherwise take the place of the earlier one.
  const undo = ['--bucket', 'prices', '--yes', '--from', endedAt, '--to', 'now']
  const { stderr } = await withClockAhead(DAY_MS, () => node.cli('undo', ...undo))
  expect((await node.cli('undo', ...undo, ...stderr.trim().split(' ').slice(-4))).status).toBe(0)
  expect(await prices.get('tea')).toBe(1)
  const archive = await Archive.open(node.directory)
  expect(archive.points).toMatchObject([{ endedAt }, { isComplete: true }])
  const buckets = await archive.bucketsOf(archive.points[1]!)
  expect(buckets.map(({ name }) => name).toSorted()).toEqual(['acme.notes', 'prices'])
  await node.addPoint(...flags)
  expect((await Archive.open(node.directory)).points[0]!.endedAt).not.toBe(endedAt)
})

test('without a running archive, the advice of history works', async () => {
  const node = await shop('--bucket', 'pri*')
  await node.deploy()
  const refused = await node.listKeys()
  expect(refused).toMatchObject({ status: 3, stdout: '' })
  expect((await runCli(quotedCommands(refused.stderr)[0]!, { env: { QUORATE_URL: node.url } })).status).toBe(0)
  expect((await Archive.open(node.directory)).points.at(-1)!.names).toEqual(['pri*'])
  const listed = await node.listKeys(...refused.stderr.trim().split(' ').slice(-4))
  expect(listed).toMatchObject({ status: 0, stdout: 'tea\n' })
})

test('--once fails for a name that matches nothing, or that the running archive leaves out', async () => {
  const node = await shop()
  const unmatched = { status: 1, stderr: saying(/the point is saved, but no bucket .* matches "typo" or "acme\.\*"/) }
  const flags = ['--bucket', 'prices', '--bucket', 'typo', '--bucket', 'acme.*']
  expect(await node.once(...flags)).toMatchObject(unmatched)
  await using _archive = await runningArchive(node, ['prices', 'typo', 'acme.*'])
  expect(await node.once(...flags)).toMatchObject(unmatched)
  expect(await node.once('--bucket', 'other')).toMatchObject({ status: 1, stderr: saying('leaves out "other"') })
})
