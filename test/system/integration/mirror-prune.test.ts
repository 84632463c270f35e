// When a mirror that has lost its cursor may delete the keys that only its target has, and when it fails instead.

import { afterAll, afterEach, describe, expect, test, vi } from 'vitest'
import { createClient } from '../../../src/clients/client/index.ts'
import { CommandError } from '../../../src/tools/command/exit-status.ts'
import { MirrorTarget } from '../../../src/tools/transfer/mirror-target.ts'
import { SeenLosses } from '../../../src/tools/transfer/seen-losses.ts'
import { slowDown } from '../../server/http/in-memory-node.ts'
import { runCli, saying } from '../../tools/cli/fake-node.ts'
import { servedNode } from '../../tools/transfer/served-node.ts'
import { keyUrl, putAsMirror, send } from './stored-values.ts'

/** How fast monotonic time runs. The nodes outlive each test, so that time must not go back when one ends. */
let pace = 1
const realNow = performance.now.bind(performance)
let [readAt, time] = [0, 0]
performance.now = () => {
  const now = realNow()
  time += pace * (now - readAt)
  readAt = now
  return time
}

const [main, standby] = await Promise.all([servedNode(afterAll), servedNode(afterAll)])
const [from, to] = [createClient(main.url, { warnings: false }), createClient(standby.url, { warnings: false })]
afterAll(() => Promise.all([from.close(), to.close()]))
afterEach(() => {
  vi.restoreAllMocks()
  pace = 1
})

const RIGHT = { status: 0, keys: ['kept'] }
const NEEDS_PRUNE = { status: 1, keys: ['gone', 'kept'], stderr: saying('--once --prune') }
let mirrors = 0

type Outcome = Awaited<ReturnType<typeof main.node.changes>>
type Cause = Extract<Outcome, { type: 'cursor-expired' }>['cause']

/** Refuses the next cursor, and leaves all deletes out of later pages, as if their tombstones were purged. */
function expireCursor(cause: Cause): void {
  vi.restoreAllMocks()
  const changes = main.node.changes.bind(main.node)
  vi.spyOn(main.node, 'changes')
    .mockResolvedValueOnce({ type: 'cursor-expired', cause })
    .mockImplementation(async (options) => {
      const page = await changes(options)
      return page.type === 'changes' ? { ...page, changes: page.changes.filter(({ key }) => key === 'kept') } : page
    })
}

/** A mirror has copied two keys, and the source has then deleted `gone`. */
async function afterDelete({ isMove = false } = {}) {
  const source = `b${mirrors++}`
  const target = isMove ? `${source}-new` : source
  await from.createBucket(source, { conflict: 'lww', changesSeconds: 3600 })
  await to.createBucket(target, { conflict: 'lww', standby: true })
  await from.bucket(source).setMany({ gone: 1, kept: 1 })
  const line = ['mirror', '--from', main.url, '--to', standby.url, '--bucket', source, '--once']
  const once = async (...flags: string[]) => ({
    ...(await runCli([...line, ...(isMove ? ['--into', target] : []), ...flags])),
    keys: (await Array.fromAsync(to.bucket(target).keys())).sort(),
  })
  expect((await once()).status).toBe(0)
  await from.bucket(source).delete('gone')
  return { source, target, once }
}

describe.for([false, true])('with --into: %s', (isMove) => {
  test('after a cursor that is only too old, the mirror deletes what the source has deleted', async () => {
    const { once } = await afterDelete({ isMove })
    expireCursor('too-old')
    expect(await once()).toMatchObject(RIGHT)
  })

  test.for(isMove ? (['rollback'] as const) : (['rollback', 'lost-keys', 'unknown'] as const))(
    'after the cause %s, every run fails until one has pruned',
    async (cause) => {
      const { source, target, once } = await afterDelete({ isMove })
      for (const next of [cause, 'too-old'] as const) {
        expireCursor(next)
        expect([await once(), await once()]).toMatchObject([NEEDS_PRUNE, NEEDS_PRUNE])
      }
      expect([await once('--prune'), await once()]).toMatchObject([RIGHT, RIGHT])
      await Promise.all([from.bucket(source).set('gone', 1), putAsMirror(standby.url, target, 'gone', '1')])
      await from.bucket(source).delete('gone')
      expireCursor('too-old')
      expect(await once()).toMatchObject(RIGHT)
    },
  )
})

test('a standby that was promoted meanwhile is not pruned unasked', async () => {
  const { target, once } = await afterDelete()
  await to.createBucket(target, { standby: false })
  await to.bucket(target).set('own', 1)
  const keys = ['gone', 'kept', 'own']
  expireCursor('too-old')
  expect(await once('--prune')).toMatchObject({ status: 1, keys, stderr: saying('is not a standby') })
  await to.createBucket(target, { standby: true })
  vi.restoreAllMocks()
  expect(await once()).toMatchObject({ status: 1, stderr: saying(/not been a standby all the time.*--once --prune/s) })
  expect(await once()).toMatchObject({ ...NEEDS_PRUNE, keys: expect.arrayContaining(['own']) as unknown })
  expect(await once('--prune')).toMatchObject(RIGHT)
})

test.for([
  [[true], RIGHT],
  [[true, false, true], { status: 1, stderr: NEEDS_PRUNE.stderr }],
] as const)('a position of 0.11.0 goes on only if standby has changed once: %j', async ([changes, result]) => {
  const { target, once } = await afterDelete()
  const positions = to.bucket<object>('quorate-mirror', { codec: 'json' })
  const [head] = await Array.fromAsync(positions.keys({ prefix: `${target}/` }))
  await positions.update(head!, (state) => ({ ...state, epoch: undefined, generation: 0 }))
  for (const standby of changes) await to.createBucket(target, { standby })
  expect(await once()).toMatchObject(result)
})

test('a mirror that has seen a loss does not prune unasked after the loss is accepted', async () => {
  const { once } = await afterDelete()
  vi.spyOn(SeenLosses.prototype, 'affect').mockReturnValue(true)
  expect(await once()).toMatchObject({ status: 1, stderr: saying('may have lost keys') })
  expireCursor('too-old')
  expect(await once()).toMatchObject(NEEDS_PRUNE)
})

test.for([
  ['too-old', RIGHT],
  ['rollback', NEEDS_PRUNE],
] as const)('after a run that ended before its prune, the next one checks the cursor: %s', async ([cause, result]) => {
  const { once } = await afterDelete()
  expireCursor('too-old')
  vi.spyOn(MirrorTarget.prototype, 'apply').mockRejectedValueOnce(new CommandError('killed'))
  expect(await once()).toMatchObject({ status: 1, keys: ['gone', 'kept'] })
  expireCursor(cause)
  vi.spyOn(MirrorTarget.prototype, 'isWhole').mockResolvedValue(true)
  // This shortens the time for which the keys of the unfinished page stay in doubt.
  pace = 10
  expect(await once('--retry-for', '1h')).toMatchObject(result)
})

test.for(['clear', 'rollback'])('a prune deletes nothing if a %s comes while it reads the source', async (event) => {
  const { source, target, once } = await afterDelete()
  await putAsMirror(standby.url, target, 'slow', '1')
  expireCursor('too-old')
  const gate = slowDown(main.node, 'get')
  main.node.asked.length = 0
  const running = once()
  await vi.waitUntil(() => main.node.asked.some((asked) => 'key' in asked && asked.key === 'slow'))
  const rollback = { type: 'cursor-expired', cause: 'rollback' } as const
  if (event === 'clear') await from.bucket(source).clear()
  else vi.spyOn(main.node, 'changes').mockResolvedValueOnce(rollback).mockResolvedValueOnce(rollback)
  gate.resolve()
  expect(await running).toMatchObject({ ...NEEDS_PRUNE, keys: ['gone', 'kept', 'slow'] })
})

test.for(['damaged', '{"cursor":"c","targetId":"other"}'])('the state %s needs a prune', async (state) => {
  const { target, once } = await afterDelete()
  const [head] = await Array.fromAsync(to.bucket('quorate-mirror').keys({ prefix: `${target}/` }))
  await send('PUT', keyUrl(standby.url, 'quorate-mirror', head!), state, { 'quorate-context': 'latest' })
  const fails = { status: 1, stderr: NEEDS_PRUNE.stderr }
  expect([await once(), await once(), await once('--prune')]).toMatchObject([fails, fails, RIGHT])
})
