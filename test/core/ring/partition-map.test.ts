import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { partitionId, REPLICAS_MAX } from '../../../src/core/ring/partition.ts'
import { PartitionMap } from '../../../src/core/ring/partition-map.ts'

it('behaves like a Map whose ids are listed in ascending order', async () => {
  const id = fc
    .tuple(fc.constantFrom(0, 1, 4095), fc.constantFrom(1, 3, REPLICAS_MAX))
    .map(([p, n]) => partitionId(p, n))
  const step = fc.tuple(fc.constantFrom('set', 'set', 'set', 'delete', 'clear'), id)
  await fc.assert(
    fc.property(fc.array(step), (steps) => {
      const [map, model] = [new PartitionMap<object>(), new Map<number, object>()]
      for (const [at, [method, one]] of steps.entries()) {
        for (const target of [map, model]) target[method](one, { at })
        expect(map.ids()).toEqual([...model.keys()].sort((a, b) => a - b))
        expect(steps.map(([, any]) => map.get(any))).toEqual(steps.map(([, any]) => model.get(any)))
      }
    }),
  )
})
