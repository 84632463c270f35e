// A restore says which point it loads, and overwrites nothing from a much older one unasked.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { SnapshotKeeper } from '../../../../src/tools/transfer/dump/snapshot.ts'
import { saying } from '../../cli/fake-node.ts'
import { archivedNode, DAY_MS, withClockAhead } from './archived-node.ts'

const adviceIn = (stderr: string): string => /pass --at (\S+)/.exec(stderr)?.[1] ?? ''
const after = (time: string, ms: number): string => new Date(Date.parse(time) + ms).toISOString()

test('--overwrite refuses a point from long before --at, and takes the time that it advises', async () => {
  const { db, cli, addPoint } = await archivedNode()
  const prices = await db.lww<string>('prices')
  await prices.set('tea', 'old')
  const { file, startedAt, endedAt } = await withClockAhead(-3 * DAY_MS, addPoint)
  await prices.set('tea', 'recent')
  const refusal = { status: 1, stderr: saying(`"prices" as of ${startedAt}, 3 days earlier`) }
  expect(await cli('restore', '--at', '10m ago', '--overwrite', '--dry-run')).toMatchObject(refusal)
  const refused = await cli('restore', '--at', '10m', '--overwrite')
  expect([refused, await prices.get('tea')]).toMatchObject([refusal, 'recent'])
  const statusAt = async (at: string) => (await cli('restore', '--at', at, '--overwrite', '--dry-run')).status
  expect([await statusAt(after(startedAt, 120_000)), await statusAt(after(startedAt, 120_001))]).toEqual([0, 1])

  for (const flags of ['--at 10m', '--at 10m --verify --overwrite', '--overwrite --dry-run', '--overwrite']) {
    const { status, stdout, stderr } = await cli('restore', '--json', ...flags.split(' '))
    expect([status, stderr], flags).toEqual([0, saying(`the point of ${startedAt} (3 days ago)`)])
    expect(JSON.parse(stdout)).toMatchObject({ point: { file, startedAt, endedAt } })
  }
  await prices.set('tea', 'recent')
  expect((await cli('restore', '--at', adviceIn(refused.stderr), '--overwrite')).status).toBe(0)
  expect(await prices.get('tea')).toBe('old')
})

test('a repeated bucket has the age of its reading, and counts only if it is chosen', async () => {
  const { db, directory, cli, addPoint } = await archivedNode()
  const [accounts, prices] = await Promise.all([db.atomic<number>('accounts'), db.lww<number>('prices')])
  await Promise.all([accounts.set('ada', 1), prices.set('tea', 1)])
  const first = await withClockAhead(-3 * DAY_MS, addPoint)
  await accounts.set('ada', 2)
  using take = vi.spyOn(SnapshotKeeper.prototype, 'take')
  take.mockResolvedValue({ type: 'refused', reason: 'a join', mayPass: false })
  await cli('archive', '--once')
  const { endedAt } = JSON.parse((await cli('archive', '--once', '--json')).stdout) as { endedAt: string }
  const overwrite = (...words: string[]) => cli('restore', '--overwrite', '--at', after(endedAt, 1), ...words)

  for (const chosen of [await overwrite('--bucket', 'pri*'), await overwrite('--prefix', 'te')])
    expect([chosen.status, chosen.stderr.includes('accounts')]).toEqual([0, false])
  const refused = await overwrite()
  expect(refused).toMatchObject({
    status: 1,
    stderr: saying(`has "accounts" as of ${first.startedAt}, 3 days earlier;`),
  })
  expect(await accounts.get('ada')).toBe(2)
  expect(await cli('restore', '--overwrite', '--at', adviceIn(refused.stderr))).toMatchObject({
    status: 0,
    stderr: saying(`repeats "accounts" from ${first.startedAt} (3 days ago)`),
  })
  expect(await accounts.get('ada')).toBe(1)

  writeFileSync(join(directory, `${first.file}.point`), 'torn')
  expect(await overwrite()).toMatchObject({ status: 1, stderr: saying('3 days earlier') })
})
