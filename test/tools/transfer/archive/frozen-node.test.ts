// A frozen node delays no point that the other nodes can serve, and the time that it has cost is not paid again.

import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { expect, test, vi } from 'vitest'
import { openConnection } from '../../../../src/tools/cli/transfers/transfer-command.ts'
import { Archiver } from '../../../../src/tools/transfer/archive/archiver.ts'
import { Archive } from '../../../../src/tools/transfer/archive/points.ts'
import { runCli } from '../../cli/fake-node.ts'
import { archivedNode } from './archived-node.ts'

const HOUR_MS = 3_600_000

test('a point does not wait for the timeout of a silent address', async () => {
  const { url, db, directory, addPoint } = await archivedNode()
  await addPoint()
  await db.bucket('orders').set('a', 1)
  await using silent = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1')
  await once(silent, 'listening')
  const urls = `http://127.0.0.1:${(silent.address() as AddressInfo).port},${url}`
  const { status, stdout, stderr } = await runCli(['archive', directory, '--once', '--json', '--url', urls])
  expect([status, JSON.parse(stdout), stderr]).toMatchObject([0, { changed: 1 }, ''])
})

test('a point that has waited for longer than --every is followed at once by one that reads its buckets', async () => {
  const { url, db, directory } = await archivedNode()
  await db.bucket('orders').set('a', 1)
  const now = performance.now.bind(performance)
  let frozenMs = 0
  using _clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + frozenMs)
  const stop = new AbortController()
  let notes = 0
  const env = {
    connect() {
      frozenMs = 2 * HOUR_MS
      return openConnection({ url, retryFor: 30 }, { env: {} } as never, () => {})
    },
    warn: expect.fail,
    note: () => ++notes < 2 || stop.abort(),
  }
  const options = { keepAllMs: undefined, keepMs: undefined, names: [] }
  await using archiver = await Archiver.open(directory, options, env as never)
  await archiver.run({ everyMs: HOUR_MS }, stop.signal)
  expect((await Archive.open(directory)).points.map(({ repeats }) => repeats)).toEqual([[], []])
})
