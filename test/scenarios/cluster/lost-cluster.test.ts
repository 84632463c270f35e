// A node forms a new cluster on an empty disk while its former peers still list it, and stray nodes call clusters that are healthy.

import { describe, expect, test } from 'vitest'
import { ESTABLISHED_AFTER_MS } from '../../../src/cluster/lost-cluster.ts'
import type { NodeOptions } from '../../../src/node/options.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { configure, nodeOf, Story, type StoryOptions } from './story.ts'

const ALONE: Partial<NodeOptions> = { expect: 1, join: [] }
const addressOf = ({ name }: Host): string => `${name}:7481`
const isReady = (host: Host): boolean => host.node?.readiness().ready === true

async function begin(options: StoryOptions = {}): Promise<Story> {
  const story = await Story.begin({ nodes: 3, secrets: ['secret'], ...options })
  await story.write(story.r0, 'old', { w: 3 })
  return story
}

/** The hosts lose their disks and form a cluster of their own, out of reach of the others. */
async function formApart(story: Story, hosts: readonly Host[], options: Partial<NodeOptions>): Promise<void> {
  await story.cutOff(...hosts)
  await story.kill(...hosts)
  for (const host of hosts) {
    host.disk.wipe()
    configure(host, options)
    story.cluster.start(host)
  }
  await story.until(() => hosts.every(isReady))
}

describe('a node that has lost its cluster', () => {
  test('stops at the first call, stays stopped on its directory, and rejoins on an empty one', async () => {
    const story = await begin()
    const { cluster, r0, r1, r2 } = story
    await formApart(story, [r0], ALONE)
    await story.write(r0, 'new')
    await story.kill(r2)
    const { counters } = r0.node!.rooms!.links
    cluster.network.healAll()
    await story.until(() => !isReady(r0))
    expect([...counters.closed]).toEqual([['wrong-cluster', 1]])
    await story.until(() => r0.fatal !== null)
    const reason = r0.fatal
    expect(reason).toContain(`${r1.name} lists it as a member of cluster ${nodeOf(r1).clusterId}`)
    expect(reason).toContain('with 1 key written')
    expect(reason).toContain(`--join ${addressOf(r1)}`)

    await story.cutOff(r0)
    r0.disk.powerCut()
    cluster.start(r0)
    await story.until(() => r0.fatal !== null || r0.serving)
    expect(r0.fatal).toContain(reason)

    r0.disk.wipe()
    configure(r0, { expect: null, join: [addressOf(r1)] })
    cluster.network.healAll()
    await story.restart(r0, r2)
    await story.untilFull(r0)
    expect(await story.shows(r0, { r: 3 })).toEqual(['old'])
    expect(r1.starts).toBe(1)
  })

  test('keeps the writes that it acknowledged, and serves them under another cluster name', async () => {
    const story = await begin()
    const { cluster, r0 } = story
    await formApart(story, [r0], ALONE)
    await story.write(r0, 'new')
    cluster.network.healAll()
    await story.until(() => r0.fatal !== null)
    configure(r0, { clusterName: 'rescue' })
    cluster.start(r0)
    await cluster.time.runFor(5000)
    expect(await story.shows(r0)).toEqual(['new'])
  })

  test('stops however late the call comes, also after a restart in between', async () => {
    let offsetMs = 0
    const story = await begin({ clockOf: () => ({ offsetMs }) })
    const { cluster, r0, r1, r2 } = story
    await story.kill(r1, r2)
    await formApart(story, [r0], ALONE)
    await story.kill(r0)
    offsetMs = 100 * ESTABLISHED_AFTER_MS
    await story.restart(r0)
    cluster.start(r1)
    await story.until(() => r0.fatal !== null && isReady(r1))
    expect(r0.fatal).toContain('lists it as a member')
  })

  test('stops if only it can open connections', async () => {
    const story = await begin()
    const { cluster, r0, r1, r2 } = story
    const moved = { peerAddress: `${r0.name}:9000`, advertisedPeerAddress: `${r0.name}:9000` }
    await formApart(story, [r0], { ...moved, expect: 1, join: [addressOf(r1)] })
    cluster.network.healAll()
    await story.until(() => r0.fatal !== null)
    expect(r0.fatal).toContain('lists it as a member')
    expect([r1, r2].map(isReady)).toEqual([true, true])
  })

  test('stays up without serving if it has no disk', async () => {
    const story = await begin({ memory: true })
    const { cluster, r0, r1 } = story
    await formApart(story, [r0], ALONE)
    await story.write(r0, 'new')
    cluster.network.healAll()
    await cluster.time.runFor(10_000)
    expect(nodeOf(r0).readiness()).toEqual({
      ready: false,
      reason: expect.stringContaining('discards 1 key') as unknown,
    })
    expect([(await story.get(r0)).type, (await story.put(r0, 'refused')).type]).toEqual(['not-serving', 'not-serving'])

    await story.kill(r0)
    configure(r0, { expect: null, join: [addressOf(r1)] })
    await story.restart(r0)
    expect(await story.shows(r0)).toEqual(['old'])
  })

  test('stops together with the other initial members of the new cluster', async () => {
    const story = await begin({ nodes: 5 })
    const { cluster, r0, r1, r2, f, last } = story
    await formApart(story, [r0, f, last], { expect: 3 })
    cluster.network.healAll()
    await story.until(() => [r0, f, last].every(({ fatal }) => fatal?.includes('lists it as a member')))
    await cluster.time.runFor(5000)
    expect([r1, r2].map(isReady)).toEqual([true, true])
  })
})

describe('a stray node with the same cluster name', () => {
  async function expectAllToServe({ cluster }: Story): Promise<void> {
    cluster.network.healAll()
    await cluster.time.runFor(10_000)
    expect(cluster.hosts.filter((host) => !isReady(host)).map(({ name }) => name)).toEqual([])
  }

  test('stops no node unless it knows the secret', async () => {
    const story = await begin()
    await formApart(story, [story.r0], { ...ALONE, secrets: ['another'] })
    await expectAllToServe(story)
  })

  test('stops no cluster that has a member of its name', async () => {
    const story = await begin()
    const { cluster, r0 } = story
    await story.kill(r0)
    const stray = cluster.twinOf(r0)
    await formApart(story, cluster.hosts, {})
    cluster.start(stray)
    await expectAllToServe(story)
    expect(isReady(stray)).toBe(true)
  })

  test('stops no cluster that has a member which it does not list', async () => {
    const story = await begin()
    const { cluster, r0 } = story
    const added = cluster.add()
    await formApart(story, [r0, added], { expect: 2 })
    await expectAllToServe(story)
  })

  test('stops no established cluster, though it lists all of its members', async () => {
    let offsetMs = 0
    const story = await begin({ clockOf: () => ({ offsetMs }) })
    const { cluster, r0, r1, r2 } = story
    await formApart(story, [r0, r1], { expect: 2 })
    await story.write(r0, 'syncs both logs', { w: 2 })
    await story.kill(r0, r1, r2)
    offsetMs = ESTABLISHED_AFTER_MS
    cluster.startAll()
    await expectAllToServe(story)
  })
})
