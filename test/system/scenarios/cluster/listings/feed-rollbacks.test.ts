// What a feed's consumer is told after the members have gone back to copies of their disks, and after faults that only
// resemble that. Also the other causes of a 410.

import { describe, expect, test, vi } from 'vitest'
import type { Changes, ChangesOptions } from '../../../../../src/extensions/watch/feed.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET, configure, nodeOf, Scenario, type ScenarioOptions } from '../scenario.ts'

const ASKED = { bucket: BUCKET, prefix: '', shard: null, limit: 100, waitMs: 0, timeoutMs: 5000 }
const componentsOf = (host: Host) => host.node!.components!

async function begin({ bucket, ...options }: ScenarioOptions = {}) {
  const s = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww', changesSeconds: 3600, ...bucket }, ...options })
  const { cluster } = s
  const { time } = cluster
  await s.untilFull(...cluster.hosts)
  const anyHost = (): Host => cluster.serving[0]!
  const ask = (more: Partial<ChangesOptions>, host = anyHost()) =>
    time.runToCompletion(nodeOf(host).changes({ ...ASKED, cursor: null, ...more }))
  async function page(more: Partial<ChangesOptions> = {}, host?: Host): Promise<Changes> {
    const outcome = await ask(more, host)
    if (outcome.type !== 'changes') throw new Error(JSON.stringify(outcome))
    return outcome
  }
  return {
    ...{ s, cluster, time, page },
    put: (key: string) => s.write(anyHost(), 'tea', {}, key),
    /** The cursor and the event id of a consumer that has caught up. */
    async positions(): Promise<string[]> {
      const { cursor, eventId } = await page({ lastEventId: null })
      return [cursor, eventId!]
    },
    /** `continues`, the cause of a 410, or the type of another failure. Each distinct answer of any node comes once. */
    async answersTo(cursors: readonly string[], hosts = cluster.serving): Promise<string[]> {
      const answers = new Set<string>()
      for (const host of hosts) {
        for (const cursor of cursors) {
          const outcome = await ask({ cursor }, host)
          if (outcome.type === 'cursor-expired') answers.add(outcome.cause)
          else answers.add(outcome.type === 'changes' ? 'continues' : outcome.type)
        }
      }
      return [...answers]
    },
    /** Copies the disks of running or stopped hosts. The result stops all hosts, and starts these on the copies. */
    copy(): () => Promise<void> {
      const images = new Map(cluster.hosts.map((host) => [host, host.disk.syncedImage()]))
      return async () => {
        await s.kill(...cluster.serving)
        for (const [host, image] of images) host.disk.restore(image)
        await s.restart(...images.keys())
      }
    },
    async cutPower(): Promise<void> {
      await s.kill(...cluster.hosts)
      await s.restart(...cluster.hosts)
    },
  }
}

describe.each<[string, ScenarioOptions]>([
  ['a lone node', { nodes: 1 }],
  ['three members', {}],
  ['five members with n=1', { nodes: 5, bucket: { n: 1 } }],
  ['an atomic bucket', { nodes: 4, bucket: { conflict: 'atomic' } }],
])('after a rollback of %s', (_name, options) => {
  test.each(['running', 'stopped'])('to %s copies, only the later cursors get 410', async (state) => {
    const { s, cluster, page, put, positions, answersTo, copy, cutPower } = await begin(options)
    await put('kept')
    const earlier = await positions()
    if (state === 'stopped') await s.kill(...cluster.hosts)
    const restore = copy()
    if (state === 'stopped') await s.restart(...cluster.hosts)
    await put('undone')
    const later = [(await page({ cursor: 'now' })).cursor, ...(await positions())]
    await restore()
    expect(await answersTo(later)).toEqual(['rollback'])
    expect(await answersTo(earlier)).toEqual(['continues'])

    // The logs grow beyond their old lengths, in runs with the old numbers.
    for (let round = 0; round < 2; round++) {
      for (let at = 0; at < 30; at++) await put(`new${at}`)
      expect(await answersTo(later)).toEqual(['rollback'])
      await cutPower()
    }
    expect(await answersTo(later)).toEqual(['rollback'])
    expect(await answersTo([...earlier, ...(await positions())])).toEqual(['continues'])
    const { changes } = await page({ cursor: earlier[0]! })
    expect(changes.filter(({ key }) => key.startsWith('new'))).toHaveLength(30)
  })
})

test.each([0, 1, 2])('a rollback is noticed while member %i is down', async (down) => {
  const { s, cluster, put, positions, answersTo, copy } = await begin()
  const earlier = await positions()
  const restore = copy()
  await s.kill(s.r2)
  await put('undone')
  const later = await positions()
  await restore()
  await s.kill(cluster.hosts[down]!)
  expect(await answersTo(later)).toEqual(['rollback'])
  expect(await answersTo(earlier)).toEqual(['continues'])
})

test('an event id shows a rollback although it names a cursor that was stored before the copies', async () => {
  const { page, put, answersTo, copy } = await begin()
  const first = await page({ lastEventId: null })
  await put('kept')
  const restore = copy()
  await put('undone')
  const { eventId } = await page({ cursor: first.cursor, lastEventId: first.eventId })
  await restore()
  expect(await answersTo([first.eventId!])).toEqual(['continues'])
  expect(await answersTo([eventId!])).toEqual(['rollback'])
})

test('a page whose read returns a write from after the copies has a cursor from after them', async () => {
  const { s, time, page, put, answersTo, copy } = await begin({ nodes: 4 })
  const { cursor } = await page()
  await put('kettle')
  await time.runFor(200)
  const { replicas } = componentsOf(s.last)
  const request = replicas.request.bind(replicas)
  const { promise: isWritten, resolve } = Promise.withResolvers<void>()
  let isHeld = false
  // This node is no replica of the key. Its page is held between learning of the change and reading the key.
  vi.spyOn(replicas, 'request').mockImplementation(async (member, asked, options) => {
    const reply = await request(member, asked, options)
    if (asked.type !== 'changes') return reply
    isHeld = true
    await isWritten
    return reply
  })
  const pending = nodeOf(s.last).changes({ ...ASKED, cursor })
  await s.until(() => isHeld)
  const restore = copy()
  await s.write(s.r0, 'undone')
  resolve()
  const late = (await time.runToCompletion(pending)) as Changes
  await restore()
  expect(await answersTo([late.cursor])).toEqual(['rollback'])
})

test('of copies from different moments, the oldest decides', async () => {
  const { s, cluster, put, positions, answersTo } = await begin({ bucket: { n: 1 } })
  const earlier = await positions()
  const image = s.r0.disk.syncedImage()
  await put('kettle')
  const between = await positions()
  await s.kill(...cluster.hosts)
  s.r0.disk.restore(image)
  await s.restart(...cluster.hosts)
  expect(await answersTo(between)).toEqual(['rollback'])
  expect(await answersTo(earlier)).toEqual(['continues'])
})

test('new disks for all members expire no cursor, and a return to the old disks does', async () => {
  const { s, cluster, put, positions, answersTo, copy } = await begin()
  await put('kept')
  const [earlier] = await positions()
  const restore = copy()
  for (const host of cluster.hosts) {
    await s.kill(host)
    host.disk.wipe()
    await s.restart(host)
    await s.untilFull(...cluster.hosts)
    expect(await answersTo([earlier!])).toEqual(['continues'])
  }
  await put('undone')
  const later = await positions()
  await restore()
  expect(await answersTo(later)).toEqual(['rollback'])
})

test('a power cut that takes unsynced entries off the logs expires no cursor', async () => {
  const { s, cluster, put, page, answersTo, copy } = await begin()
  const { cursor } = await page()
  await put('kept')
  await cluster.time.runFor(200)
  const { storage } = componentsOf(s.r0)
  const cutPower = copy()
  // The disk of `r0` seems to be stalled on further entries.
  vi.spyOn(storage, 'syncedLsn', 'get').mockReturnValue(storage.syncedLsn)
  for (let at = 0; at < 5; at++) storage.setCatalog('filler', Buffer.from([at]))
  const later = await page({ cursor }, s.r1)
  await cutPower()
  expect(await answersTo([later.cursor])).toEqual(['continues'])
})

test('one old copy that is cut off from its peers expires no cursor', async () => {
  const { s, put, positions, answersTo } = await begin()
  const image = s.r0.disk.syncedImage()
  await put('kept')
  const cursors = await positions()
  await s.cutOff(s.r0)
  await s.kill(s.r0)
  s.r0.disk.restore(image)
  await s.restartAlone(s.r0)
  expect(await answersTo(cursors, [s.r0])).toEqual(['not-serving'])
  expect(await answersTo(cursors, [s.r1, s.r2])).toEqual(['continues'])
})

test('a cursor without watermarks continues, and gets them from an empty page', async () => {
  const { put, page, answersTo, copy } = await begin()
  const restore = copy()
  await put('undone')
  const [plain] = (await page()).cursor.split('.')
  const next = await page({ cursor: plain! })
  expect(next.changes).toEqual([])
  await restore()
  expect(await answersTo([next.cursor])).toEqual(['rollback'])
})

describe('the cause of a 410', () => {
  /** Deletes a key, and waits until no member has its tombstone. */
  async function purge({ s, cluster, put }: Awaited<ReturnType<typeof begin>>): Promise<void> {
    await put('kettle')
    await s.delete(s.r0)
    await s.until(() => cluster.hosts.every((host) => componentsOf(host).storage.memtable.usageOf(BUCKET).keys === 0))
  }

  test('is too-old only if a rollback and lost keys are ruled out', async () => {
    const story = await begin({ bucket: { changesSeconds: 1 } })
    const { s, positions, answersTo } = story
    const [cursor = '', id = ''] = await positions()
    await purge(story)
    expect(await answersTo([cursor, id])).toEqual(['too-old'])
    expect(await answersTo([cursor.split('.')[0]!])).toEqual(['unknown'])
    await s.kill(s.r2)
    expect(await answersTo([cursor])).toEqual(['too-old'])
    await s.kill(s.r1)
    expect(await answersTo([cursor])).toEqual(['unknown'])
  })

  test('is rollback for a cursor that is also too old', async () => {
    const story = await begin({ bucket: { changesSeconds: 1 } })
    const restore = story.copy()
    await story.put('undone')
    const later = await story.positions()
    await restore()
    await purge(story)
    expect(await story.answersTo(later)).toEqual(['rollback'])
  })

  test('is lost-keys for an old cursor of a bucket that has lost a disk’s only copies', async () => {
    const story = await begin({ bucket: { n: 1, changesSeconds: 1 } })
    const { s, cluster, put, positions, answersTo } = story
    await put('kettle')
    const [cursor] = await positions()
    await s.kill(s.r0)
    s.r0.disk.wipe()
    await s.restart(s.r0)
    await s.untilFull(...cluster.hosts)
    await s.until(() => cluster.hosts.every((host) => componentsOf(host).losses.open.length > 0))
    expect(await answersTo([cursor!])).toEqual(['continues'])
    await purge(story)
    expect(await answersTo([cursor!])).toEqual(['lost-keys'])

    for (const { losses } of cluster.hosts.map(componentsOf)) losses.settle(losses.open)
    expect(await answersTo([cursor!])).toEqual(['lost-keys'])
    const [later] = await story.positions()
    await purge(story)
    expect(await answersTo([later!])).toEqual(['too-old'])
  })

  test('is cleared after a clear, and unknown after a change of the feed epoch', async () => {
    const { s, cluster, time, positions, answersTo, cutPower } = await begin()
    const beforeClear = await positions()
    expect(await time.runToCompletion(nodeOf(s.r0).clearBucket(BUCKET))).toMatchObject({ type: 'deleted' })
    expect(await answersTo(beforeClear)).toEqual(['cleared'])
    const beforeEpoch = await positions()
    for (const host of cluster.hosts) configure(host, { feedEpoch: 1 })
    await cutPower()
    expect(await answersTo(beforeEpoch)).toEqual(['unknown'])
  })
})
