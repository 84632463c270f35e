// The dots of refused writes must not leave permanent gaps in partition clocks.

import { describe, expect, test } from 'vitest'
import { Scenario } from '../scenario.ts'

describe('gaps', () => {
  // Each gap would add an interval to the context of every key in the partition.
  test.each(['a primary replica', 'another node'])(
    'writes that are refused through %s do not inflate the contexts of other keys',
    async (who) => {
      const scenario = await Scenario.begin({ partitions: 1, limits: { siblingsMax: 1 } })
      const { r0, r1, f, cluster } = scenario
      const through = who === 'a primary replica' ? r0 : f
      await scenario.write(r0, 'taken')
      for (let i = 0; i < 400; i++) {
        expect((await scenario.put(through, 'blind')).type).toBe('too-many-siblings')
        await scenario.write(through, `${i}`, { context: 'latest' }, 'beside')
      }
      // Wait until all replicas have synced and pruned their records.
      await cluster.time.runFor(20_000)
      await scenario.write(through, 'last', { context: 'latest' }, 'beside')
      const found = await scenario.get(r1, {}, 'beside')
      expect(found.type === 'found' && found.context.seen.intervalCount).toBeLessThan(50)
    },
  )
})
