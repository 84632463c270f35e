// A copied clock stands in for a pull only if that pull would have brought nothing.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { ReportedClocks } from '../../../src/dynamo/repair/reported-clocks.ts'
import { A, keyIn, memoryPrimaries } from '../replica/memory-primary.ts'

const STEP = fc.oneof(
  fc.record({ type: fc.constantFrom('peer stores', 'this node stores'), counter: fc.integer({ min: 1, max: 4 }) }),
  fc.record({ type: fc.constantFrom('copy', 'retract', 'prune') }),
)

test('whatever counts as pulled, this node has all that the peer had at that time', async () => {
  const [primary] = await memoryPrimaries(['x', 'y'], undefined, 1)
  const { clusterView } = primary!
  const storage = clusterView.storageOf('y')!
  const { partition } = keyIn(clusterView, 0)
  let counted = 0
  const property = fc.property(fc.array(STEP, { maxLength: 40, size: 'max' }), (steps) => {
    const reported = new ReportedClocks()
    const [own, peer] = [DotSet.empty(), DotSet.empty()]
    const peerAt: DotSet[] = []
    let retractedAt = -1
    for (const [time, step] of steps.entries()) {
      if ('counter' in step) (step.type === 'peer stores' ? peer : own).add({ actor: A, counter: step.counter })
      peerAt[time] = peer.clone()
      if (step.type === 'copy') reported.reportCopied(partition, 'y', storage, peer.clone(), time)
      if (step.type === 'retract') {
        reported.retract(partition, 'y')
        retractedAt = time
      }
      const pulled = step.type === 'prune' ? reported.pulled(partition, clusterView, own.clone(), own) : null
      if (pulled === null) continue
      counted++
      expect(pulled.untilMs).toBeGreaterThan(retractedAt)
      expect(peerAt[pulled.untilMs]!.isSubsetOf(own)).toBe(true)
      expect(pulled.stable.isSubsetOf(peerAt[pulled.untilMs]!)).toBe(true)
    }
  })
  await fc.assert(property, { seed: 1, numRuns: 300 })
  expect(counted).toBeGreaterThan(100)
})
