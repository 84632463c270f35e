// A write that a client retries by the Node client's rules brings back no older value, and removes no later one,
// wherever an attempt is held up (G4, G6, G16).

import { describe, expect, test } from 'vitest'
import type { BucketSettings } from '../../../../../src/core/membership/bucket-settings.ts'
import type { ClientSettings } from '../../../../../src/simulator/retries/client.ts'
import { CONTEXTS, type Hold, HOLDS, play, type Script, Story } from '../../../../../src/simulator/retries/story.ts'
import { BUCKET, KEY, Scenario } from '../scenario.ts'

const BUCKETS = {
  siblings: { conflict: 'siblings' },
  lww: { conflict: 'lww' },
  cache: { conflict: 'lww', eviction: true },
} as const

const STEPS: readonly Pick<Script, 'before' | 'held' | 'after'>[] = [
  { before: [], held: 'set', after: ['set'] },
  { before: ['set'], held: 'set', after: ['delete'] },
  { before: ['set'], held: 'delete', after: ['set'] },
  { before: [], held: 'delete', after: ['set'] },
]

/** Together, two clocks use nearly all of the bound. */
const SKEW_MS = 240
/** Its deadlines are so late that they stop no attempt that is held up. */
const CLIENT: ClientSettings = { clockErrorMs: 1000, fenceErrorMs: 0, silenceMs: 20 }
const LIMIT = { timeout: 120_000 }

/** Plays each story alone, in turn at the node whose clock is ahead and at one of the two whose clocks are behind. */
async function playAll(
  bucket: Partial<BucketSettings>,
  hold: Pick<Hold, 'at' | 'isOfRetry'>,
  client: ClientSettings = CLIENT,
): Promise<Story[]> {
  const clockOf = (host: string) => ({ offsetMs: host === 'node-0' ? SKEW_MS : -SKEW_MS })
  const { cluster } = await Scenario.begin({ nodes: 3, bucket, clockOf })
  const stage = { cluster, trace: () => {} }
  const stories: Story[] = []
  for (const [i, script] of STEPS.flatMap((steps) => CONTEXTS.map((context) => ({ ...steps, context }))).entries()) {
    const host = cluster.host(`node-${i % 2}`)
    const story = new Story(stage, { ...script, client, target: { bucket: BUCKET, key: `${KEY}-${i}` } })
    await cluster.time.runToCompletion(play(stage, { ...hold, host, durationMs: 2000 }, [story]))
    await cluster.time.runFor(1000)
    const wasRead = await cluster.time.runToCompletion(story.end())
    const { excuse, faults } = story
    expect({ excuse, wasRead, faults }, `${host.name} ${JSON.stringify(script)}`).toEqual({
      excuse: false,
      wasRead: true,
      faults: [],
    })
    stories.push(story)
  }
  return stories
}

describe.each(Object.entries(BUCKETS))('in a %s bucket', (_name, bucket) => {
  test.each(HOLDS)('a first attempt that is held up (%s) is retried early, and changes nothing', LIMIT, async (at) => {
    const stories = await playAll(bucket, { at, isOfRetry: false })
    expect(stories.filter(({ wasRetried }) => wasRetried).length).toBeGreaterThan(stories.length / 3)
    expect(Math.max(...stories.map(({ heldMs }) => heldMs))).toBeLessThan(700)
  })

  test.each(HOLDS)('a retry that is held up (%s) changes nothing', LIMIT, async (at) => {
    await playAll(bucket, { at, isOfRetry: true })
  })

  test.each(HOLDS)('an attempt that a load balancer gives up on (%s) changes nothing', async (at) => {
    const stories = await playAll(bucket, { at, isOfRetry: false }, { ...CLIENT, silenceMs: 100, isBalanced: true })
    expect(stories.filter(({ wasRetried }) => wasRetried).length).toBeGreaterThan(stories.length / 3)
  })

  test.each([-60_000, 60_000])('clocks that are wrong by %i ms neither reorder nor fail a write', LIMIT, async (ms) => {
    const client = { ...CLIENT, clockErrorMs: Math.min(0, ms), fenceErrorMs: ms }
    await playAll(bucket, { at: 'network', isOfRetry: false }, client)
  })
})
