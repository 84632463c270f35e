// A command that reads an archive takes a point that is dropped meanwhile for gone, and not for damage.

import { readdirSync, renameSync, rmSync } from 'node:fs'
import fs from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Archive } from '../../../../src/tools/transfer/archive/points.ts'
import { saying } from '../../cli/fake-node.ts'
import { archivedNode, DAY_MS, withClockAhead } from './archived-node.ts'

/** Yesterday's daily point and two differences, and then today's daily point. The price is the point's index. */
async function fourPoints() {
  const node = await archivedNode()
  const prices = await node.db.lww<number>('prices')
  const rows = []
  for (const price of [0, 1, 2, 3]) {
    await prices.set('tea', price)
    rows.push(await withClockAhead(price < 3 ? -DAY_MS : 0, node.addPoint))
  }
  const files = rows.map(({ file }) => file)
  const drop = (...indexes: number[]): void => {
    for (const at of indexes) for (const suffix of ['', '.point']) rmSync(join(node.directory, files[at] + suffix))
  }
  return { ...node, prices, rows, files, drop }
}

function restoreOnFinish(spy: { mockRestore(): void }): void {
  syncBuiltinESMExports()
  onTestFinished(() => {
    spy.mockRestore()
    syncBuiltinESMExports()
  })
}

/** Calls `step` just before the file is first opened. */
function beforeOpening(file: string, step: () => void): void {
  const { open } = fs
  const steps = [step]
  restoreOnFinish(
    vi.spyOn(fs, 'open').mockImplementation((path, ...rest) => {
      if (String(path).endsWith(file)) steps.pop()?.()
      return open(path, ...rest)
    }),
  )
}

test('a listing that misses both names of a file while that is renamed shows no flaw', async () => {
  const { directory, files } = await fourPoints()
  const listing = readdirSync(directory).filter((name) => name !== files[2])
  renameSync(join(directory, files[2]!), join(directory, `${files[2]}.partial`))
  restoreOnFinish(vi.spyOn(fs, 'readdir').mockResolvedValueOnce(listing as never))
  expect(await Archive.open(directory)).toMatchObject({ flaws: [], points: { length: 3 } })
})

test('a point that is dropped with its base while the archive is opened shows no flaw', async () => {
  const { directory, files, drop } = await fourPoints()
  drop(0)
  const { readFile } = fs
  restoreOnFinish(
    vi.spyOn(fs, 'readFile').mockImplementation((path, ...rest) => {
      if ((path as string).endsWith(`${files[3]}.point`)) drop(2, 1)
      return readFile(path, ...rest)
    }),
  )
  expect(await Archive.open(directory)).toMatchObject({ flaws: [], points: { length: 1 } })
})

test('the history of a key leaves out the points that are dropped', async () => {
  const { files, drop, history } = await fourPoints()
  beforeOpening(files[1]!, () => drop(2, 1))
  const { status, stdout, stderr } = await history('prices', 'tea')
  expect([status, stderr, JSON.parse(stdout)]).toMatchObject([0, '', [{ text: '0' }, { text: '3' }]])
})

test('restore takes the point before one that is dropped', async () => {
  const { cli, rows, files, drop } = await fourPoints()
  beforeOpening(files[2]!, () => drop(2))
  expect(await cli('restore', '--verify', '--at', rows[2]!.endedAt)).toMatchObject({
    status: 0,
    stderr: saying(files[1]!),
  })
})

test.for(['prices', 'pri*'])('history --keys of %s takes the nearest points that are left', async (bucket) => {
  const { rows, files, drop, history } = await fourPoints()
  beforeOpening(files[2]!, () => drop(2, 1))
  const { status, stdout } = await history(bucket, '--keys', '--from', rows[2]!.endedAt, '--to', rows[3]!.startedAt)
  expect([status, stdout]).toEqual([0, saying(/"before":.*"text":"0".*"after"/)])
})

test('undo does not warn of a later point that is dropped', async () => {
  const { cli, rows, files, drop } = await fourPoints()
  beforeOpening(files[2]!, () => drop(2))
  const times = ['--from', rows[0]!.endedAt, '--to', rows[1]!.startedAt]
  const { status, stderr } = await cli('undo', '--bucket', 'prices', '--dry-run', ...times)
  expect([status, stderr]).toEqual([4, saying('1 key changed again')])
  expect(stderr).not.toContain('cannot be used')
})
