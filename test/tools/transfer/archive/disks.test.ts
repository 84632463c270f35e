// An archive on a real file system that fills up or loses its power.

import { execFileSync } from 'node:child_process'
import { cpSync, readdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import fs from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { PowerCutDisk, whyNoPowerCut } from '../../../../scripts/torture/power-cut.ts'
import { openConnection } from '../../../../src/tools/cli/transfers/transfer-command.ts'
import { Archiver } from '../../../../src/tools/transfer/archive/archiver.ts'
import { Archive } from '../../../../src/tools/transfer/archive/points.ts'
import { seededBytes } from '../../../helpers/seeded-bytes.ts'
import { smallFileSystem } from '../../../server/io/small-file-system.ts'
import { IS_RELEASE } from '../../../suites.ts'
import { keyUrl, send } from '../../../system/integration/stored-values.ts'
import { saying } from '../../cli/fake-node.ts'
import { scratchDirectory } from '../../cli/started-node.ts'
import { archivedNode, DAY_MS, withClockAhead } from './archived-node.ts'
import { contentsOf } from './point-contents.ts'

const small = smallFileSystem('8m')
const MIB = 1024 * 1024

/** A node whose archive is on the small file system, and a function that leaves that many bytes free there. */
async function onSmallDisk() {
  const ballast = join(small.path, 'ballast')
  onTestFinished(() => readdirSync(small.path).forEach((name) => rmSync(join(small.path, name), { recursive: true })))
  const leaveFree = (bytes: number): void => {
    rmSync(ballast, { force: true })
    const { bavail, bsize } = statfsSync(small.path)
    writeFileSync(ballast, Buffer.alloc(bavail * bsize - bytes))
  }
  const node = await archivedNode(small.path)
  await node.db.lww('files')
  const putLarge = () => send('PUT', keyUrl(node.url, 'files', 'large'), seededBytes(2 * MIB))
  return { ...node, leaveFree, putLarge }
}

test.skipIf(!small.mounted)(
  'on a full disk, expired points make room for the next (skipped where mount is not allowed)',
  async () => {
    const { db, directory, cli, addPoint, leaveFree, putLarge } = await onSmallDisk()
    const daily = await withClockAhead(-DAY_MS, addPoint)
    await putLarge()
    await withClockAhead(-DAY_MS, addPoint)
    await db.bucket('files').delete('large')
    await addPoint()
    leaveFree(0)
    const files = readdirSync(directory)
    expect(await cli('archive', '--once')).toMatchObject({ status: 1, stderr: saying('no point was added') })
    expect(readdirSync(directory)).toEqual(files)
    await addPoint('--keep-all', '30m')
    const { points, flaws } = await Archive.open(directory)
    expect([points.map(({ files }) => files.length), flaws]).toEqual([[1, 1, 2], []])
    expect((await cli('restore', '--verify', '--at', daily.endedAt)).status).toBe(0)
  },
)

test.skipIf(!small.mounted)(
  'a running archive pauses before it takes the last tenth, and resumes (skipped where mount is not allowed)',
  async () => {
    const { url, directory, cli, addPoint, leaveFree, putLarge } = await onSmallDisk()
    const first = await addPoint()
    await putLarge()
    leaveFree(2.5 * MIB)
    const stop = new AbortController()
    const pauses: unknown[] = []
    const env = {
      connect: () => openConnection({ url, retryFor: 30 }, { env: {} } as never, () => {}),
      warn(line: string) {
        if (line.includes('delayed')) return
        pauses.push([line, archiver.lastPointMs, readdirSync(directory).length])
        leaveFree(5 * MIB)
      },
      note: () => stop.abort(),
    }
    const options = { keepAllMs: undefined, keepMs: undefined, names: [] }
    await using archiver = await Archiver.open(directory, options, env as never)
    await archiver.run({ everyMs: 1 }, stop.signal)
    expect(pauses).toEqual([[saying('free in the file system'), Date.parse(first.startedAt), 3]])
    expect(archiver.lastPointMs).toBeGreaterThan(Date.parse(first.startedAt))
    expect((await cli('restore', '--verify')).stdout).toContain('1 key')
  },
)

test.skipIf(!small.mounted)(
  'with little room, a small undo works, and a large one changes nothing (skipped where mount is not allowed)',
  async () => {
    const { db, directory, cli, addPoint, leaveFree, putLarge } = await onSmallDisk()
    const { endedAt } = await addPoint()
    await Promise.all([putLarge(), db.bucket('files').set('small', 1)])
    const { startedAt } = await addPoint()
    leaveFree(0.5 * MIB)
    const undo = (prefix: string) =>
      cli('undo', '--from', endedAt, '--to', startedAt, '--bucket', 'files', '--prefix', prefix, '--prune', '--yes')
    const files = readdirSync(directory)
    expect(await undo('large')).toMatchObject({
      status: 1,
      stderr: saying(/nothing was undone.*free in the file system/),
    })
    expect(readdirSync(directory)).toEqual(files)
    expect((await undo('small')).status).toBe(0)
    expect([await db.bucket('files').has('large'), await db.bucket('files').has('small')]).toEqual([true, false])
  },
)

/** Calls `cut` just before that one of the calls that open, write, rename or delete a file. Returns whether it did. */
async function cutAtCall(number: number, cut: () => void, work: () => Promise<unknown>): Promise<boolean> {
  let calls = 0
  const spies = (['open', 'writeFile', 'rename', 'rm'] as const).map((name) => {
    const call = fs[name] as (...args: unknown[]) => never
    return vi.spyOn(fs, name).mockImplementation((...args: unknown[]) => {
      if (++calls === number) cut()
      return call(...args)
    })
  })
  syncBuiltinESMExports()
  await work().finally(() => {
    for (const spy of spies) spy.mockRestore()
    syncBuiltinESMExports()
  })
  return calls >= number
}

if (IS_RELEASE)
  test.for(['nothing', 'everything'])(
    'a power cut at any step, which keeps %s that was not synced, leaves only whole points',
    async (kept, { skip }) => {
      const folder = scratchDirectory()
      skip(whyNoPowerCut(folder) !== null, 'this machine cannot mount a file system')
      using disk = new PowerCutDisk(folder, 'archive')
      const { db, directory, cli, addPoint, history } = await archivedNode(disk.mountPoint)
      const prices = await db.lww<number>('prices', { settings: { changesSeconds: '1h' } })
      for (const price of [0, 1, 2]) {
        await prices.set('tea', price)
        await withClockAhead(-DAY_MS, addPoint)
      }
      await prices.set('tea', 3)
      const yesterday = join(folder, 'yesterday')
      cpSync(directory, yesterday, { recursive: true })
      const sync = (): unknown => execFileSync('sync', ['--file-system', disk.mountPoint])
      const cut = (): void => {
        if (kept === 'everything') sync()
        disk.cut()
      }
      const pricesInPoints = async (): Promise<string> => {
        expect(await history()).toMatchObject({ status: 0, stderr: '' })
        const { points } = await Archive.open(directory)
        const contents = await Promise.all(points.map((_, at) => contentsOf(directory, at)))
        return contents.map((buckets) => buckets.get('prices')?.get('tea')?.['text']).join()
      }
      const outcomes = new Set<string>()
      for (let call = 1, wasCut = true; wasCut; call++) {
        rmSync(directory, { recursive: true })
        cpSync(yesterday, directory, { recursive: true })
        sync()
        // It adds a daily point, and then drops yesterday's differences.
        wasCut = await cutAtCall(call, cut, () => cli('archive', '--once', '--keep-all', '0'))
        if (!wasCut) cut()
        disk.restore()
        const outcome = await pricesInPoints()
        expect(outcome, `call ${call}`).toBeOneOf([...(wasCut ? ['0,1,2'] : []), '0,1,2,3', '0,1,3', '0,3'])
        outcomes.add(outcome)
        await addPoint()
        expect(await pricesInPoints()).toBe(`${outcome},3`)
        expect(readdirSync(directory).filter((name) => name.includes('.partial'))).toEqual([])
      }
      expect([...outcomes].slice(0, 2)).toEqual(['0,1,2', '0,1,2,3'])
    },
  )
