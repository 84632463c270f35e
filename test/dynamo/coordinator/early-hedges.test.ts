// Who is woken when a member falls silent, and what a forwarded request then does.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { EarlyHedges, NOT_WAITING } from '../../../src/dynamo/coordinator/replicas/early-hedges.ts'
import { Forwarder } from '../../../src/dynamo/coordinator/replicas/forwarding.ts'
import { SystemClock } from '../../../src/server/io/system-clock.ts'

test('the waiters that are woken are those that a Set would hold', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(5), { size: 'medium' }), (toggles) => {
      const hedges = new EarlyHedges({ silent: new Set(), reachable: () => true })
      const woken: number[] = []
      const waiters = Array.from({ length: 6 }, (_, at) => ({
        waiterIndex: NOT_WAITING,
        onSilence: () => woken.push(at),
      }))
      const model = new Set<number>()
      for (const at of toggles) {
        hedges.remove(waiters[at]!)
        if (model.delete(at)) continue
        model.add(at)
        hedges.add(waiters[at]!)
      }
      hedges.wake()
      expect(new Set(woken)).toEqual(model)
      expect(woken).toHaveLength(model.size)
    }),
  )
})

test.for([
  ['leaves a silent primary for the next', ['a'], 'b'],
  ['stays with its primary if another is silent', ['b'], 'a'],
  ['stays with its primary if all are silent', ['a', 'b'], 'a'],
] as const)('a forwarded read %s', async ([, silent, servedBy]) => {
  const hedges = new EarlyHedges({ silent: new Set(silent), reachable: () => true })
  const forwarded = new Forwarder(new SystemClock()).run<{ type: string }>({
    self: 'self',
    deadlineAt: Infinity,
    effect: 'none',
    hedges,
    startPass: () => ['a', 'b'],
    canAsk: () => true,
    ask: (member) => new Promise((resolve) => setImmediate(resolve, { type: member })),
    verdictOf: () => 'final',
    retriesUntil: () => -Infinity,
  })
  hedges.wake()
  expect((await forwarded).reply).toEqual({ type: servedBy })
})
