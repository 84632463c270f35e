// Tests that a shrunk scenario still fails and is minimal, and that omitting one action does not change the random
// draws of the others.
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { runSeed } from '../../src/simulator/run.ts'
import { planOf } from '../../src/simulator/plans/full-plan.ts'
import { type Ending, Shrinker, type Scenario } from '../../scripts/simulator/shrink.ts'
import type { Actions } from '../../src/simulator/world.ts'

const PLAN = { ...planOf(1), nodes: 5, buckets: [] }
const FAULTS = 18
const OPERATIONS = 60

function actionsOf({ leftOut }: Scenario): Actions {
  const faults = new Set(Array.from({ length: FAULTS }, (_, number) => number)).difference(leftOut.faults)
  const all = Array.from({ length: OPERATIONS }, (_, number) => `c${number % 4}:${Math.floor(number / 4)}`)
  return { faults, operations: new Set(all).difference(leftOut.operations) }
}

/** A fake run that fails if all these faults and operations happen on at least `nodes` nodes. */
function failsWith(faults: readonly number[], operations: readonly string[], nodes: number) {
  return (scenario: Scenario): Ending => {
    const done = actionsOf(scenario)
    const isThere =
      faults.every((fault) => done.faults.has(fault)) && operations.every((one) => done.operations.has(one))
    const violation = isThere && scenario.plan.nodes >= nodes ? { guarantee: 'G1', at: 400, what: 'lost' } : null
    return { violation, done }
  }
}

const WHOLE: Scenario = { plan: PLAN, leftOut: { faults: new Set(), operations: new Set() }, activeUntilMs: 1000 }

describe('shrinking', () => {
  it('leaves exactly what is needed', async () => {
    const needed = fc.record({
      faults: fc.uniqueArray(fc.nat(FAULTS - 1), { maxLength: 3 }),
      operations: fc.uniqueArray(fc.nat(OPERATIONS - 1), { minLength: 1, maxLength: 4 }),
      nodes: fc.integer({ min: 3, max: 5 }),
    })
    await fc.assert(
      fc.property(needed, async ({ faults, operations, nodes }) => {
        const names = operations.map((number) => `c${number % 4}:${Math.floor(number / 4)}`)
        const play = failsWith(faults, names, nodes)
        const shrinker = new Shrinker(WHOLE, play(WHOLE), {
          play: (scenario) => Promise.resolve(play(scenario)),
          triesMax: 1000,
          onProgress: () => {},
        })
        const scenario = await shrinker.shrink()
        expect(play(scenario).violation).not.toBeNull()
        expect([...actionsOf(scenario).faults].toSorted()).toEqual(faults.toSorted())
        expect([...actionsOf(scenario).operations].toSorted()).toEqual(names.toSorted())
        expect([scenario.plan.nodes, scenario.activeUntilMs]).toEqual([nodes, 400])
      }),
    )
  })

  it('stops at the try limit with a scenario that still fails', async () => {
    const play = failsWith([3, 9], ['c1:4', 'c2:7'], 3)
    const shrinker = new Shrinker(WHOLE, play(WHOLE), {
      play: (scenario) => Promise.resolve(play(scenario)),
      triesMax: 12,
      onProgress: () => {},
    })
    expect(play(await shrinker.shrink()).violation).not.toBeNull()
    expect(shrinker.tries).toBeLessThanOrEqual(14)
  })

  it('omitting faults and one client does not change what other clients request', async () => {
    const eventsOf = async (leftOut: Actions): Promise<string[]> => {
      const events: string[] = []
      await runSeed(7, { leftOut, activeUntilMs: 5000, onEvent: (_at, event) => events.push(event) })
      return events.slice(0, events.indexOf('all faults cleared'))
    }
    const whole = await eventsOf({ faults: new Set(), operations: new Set() })
    const asked = (events: readonly string[], client: string): string[] =>
      events.filter((event) => event.startsWith(`${client} → `)).map((event) => event.split(' ').slice(3, 6).join(' '))
    const faultsOf = (events: readonly string[]): string[] => events.filter((event) => event.startsWith('fault '))
    const operations = new Set(Array.from({ length: 100 }, (_, number) => `c0:${number}`))
    const all = new Set(Array.from({ length: 100 }, (_, number) => number))
    const calm = await eventsOf({ faults: all, operations })
    expect(faultsOf(whole).length).toBeGreaterThan(0)
    expect(faultsOf(calm)).toEqual([])
    expect(asked(whole, 'c0').length).toBeGreaterThan(0)
    expect(asked(calm, 'c0')).toEqual([])
    const first = asked(whole, 'c1').slice(0, 3)
    expect(first).toHaveLength(3)
    expect(asked(calm, 'c1').slice(0, 3)).toEqual(first)
  })
})
