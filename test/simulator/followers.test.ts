// The simulator's followers, and what their checkers object to.

import { describe, expect, test } from 'vitest'
import { DEFAULT_BUCKET } from '../../src/core/membership/bucket-settings.ts'
import { DEFAULT_REPAIR_OPTIONS } from '../../src/server/node/options.ts'
import type { QuorateNode } from '../../src/server/node/node.ts'
import { planOf } from '../../src/simulator/plans/full-plan.ts'
import { type RunOptions, runSeed } from '../../src/simulator/run.ts'
import { basePlanOf, type SeedPlan } from '../../src/simulator/plans/seed-plan.ts'

const SETTINGS = { ...DEFAULT_BUCKET, changesSeconds: 1 }
const PLAN: SeedPlan = {
  ...basePlanOf(1),
  ...{ nodes: 3, partitions: 8, memory: false, repairOptions: DEFAULT_REPAIR_OPTIONS, faults: ['isolate'] },
  ...{ strategies: ['careful', 'latest'], ownLevels: false, valueBytesMax: 60, bytesMax: 1 << 26, meanThinkMs: 100 },
  buckets: [{ name: 'b', settings: SETTINGS, keys: ['k0', 'k1', 'k\uffff', 'k😀'] }],
  followers: { listed: 'b', watchers: 3, meanPauseMs: 100 },
}
const SHORT: RunOptions = { plan: PLAN, activeUntilMs: 3000 }

/** The violations of a short run in which `spoil` has changed every node. */
async function violationsWith(spoil: (node: QuorateNode) => void): Promise<string[]> {
  const { violations } = await runSeed(1, {
    ...SHORT,
    onWorld: ({ cluster }) => cluster.onServing.push((_host, node) => spoil(node)),
  })
  return violations.map(({ guarantee, what }) => `${guarantee} ${what}`)
}

describe('followers', () => {
  test('are in about a third of the seeds, and not in those that other tests name', () => {
    const hasThem = (seed: number): boolean => planOf(seed).followers !== null
    const count = Array.from({ length: 300 }, (_, seed) => seed).filter(hasThem).length
    expect(count).toBeGreaterThan(75)
    expect(count).toBeLessThan(125)
    expect([1, 7, 8, 15].filter(hasThem)).toEqual([])
  })

  test('list, watch and follow, with the same history whether or not checkers watch', async () => {
    const { violations, operations, hash } = await runSeed(1, SHORT)
    expect(violations).toEqual([])
    for (const kind of ['ordered list page', 'watcher checked', 'feed key checked', 'feed fell silent'])
      expect(operations).toHaveProperty([kind])
    expect((await runSeed(1, { ...SHORT, isUnwatched: true })).hash).toBe(hash)
  })

  test('object to a feed that forgets its cursor, and to a watch that ends after one outcome', async () => {
    const violations = await violationsWith((node) => {
      const [changes, watch] = [node.changes.bind(node), node.watch.bind(node)]
      node.changes = (options) => changes({ ...options, cursor: null, limit: 100 })
      node.watch = (subject, listener) => {
        const end = watch(subject, (outcome) => {
          end()
          listener(outcome)
        })
        return end
      }
    })
    expect(violations).toContainEqual(expect.stringMatching(/^G23 .* is still sent changes of an idle bucket/))
    expect(violations).toContainEqual(expect.stringMatching(/^G23 watcher .* at rest/))
  })

  test('object to a cursor that expires early, and to a rollback that did not happen', async () => {
    const violations = await violationsWith((node) => {
      const changes = node.changes.bind(node)
      const expired = { type: 'cursor-expired', cause: 'rollback' } as const
      let count = 0
      node.changes = (options) => (++count % 4 === 0 ? Promise.resolve(expired) : changes(options))
    })
    expect(violations).toContainEqual(expect.stringMatching(/^G23 .* false cause rollback/))
    expect(violations).toContainEqual(expect.stringMatching(/^G23 .* after it had caught up/))
  })
})
