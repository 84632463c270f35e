import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { MEASURED } from '../../src/capacity/measured.ts'
import { type Plan, planFor, type CapacityQuery, type Resource } from '../../src/capacity/plan.ts'
import { COST_MODEL, GIB, QUESTION } from './example.ts'

function planOf(query: CapacityQuery): Plan {
  const answer = planFor(query)
  if (answer.type !== 'plan') throw new Error(answer.type)
  return answer.plan
}

describe('worked by hand', () => {
  it('memory: 30 GB in three copies', () => {
    const plan = planOf(QUESTION)
    // 8 GiB less 1 for the system, a twentieth of the rest, and 256 MiB for hints: 6.4 GiB for data. Five nodes have 6 GB each, but 7.5 GB
    // when one of them is removed; six have 6 GB then.
    expect(plan.limits.memoryBytes / GIB).toBeCloseTo(6.4, 5)
    expect(plan.fleet).toEqual({ nodes: 6, zones: 1, copies: 3 })
    expect(plan.load.memoryBytes / 6e9).toBeCloseTo(1, 2)
    expect(plan).toMatchObject({ tightest: 'memoryBytes', fits: true, keepsQuorums: true, monthsLeft: null })
  })

  it('in zones of two, who is left alone takes all that the other had', () => {
    const inZones = { ...QUESTION, zones: 3 }
    // Each zone has one copy of everything, 10 GB: three nodes in each, or two would have to bear 10 GB alone.
    expect(planOf(inZones).fleet.nodes).toBe(9)
    expect(planOf({ ...inZones, safety: { ...QUESTION.safety, loseNodes: 0, loseZones: 1 } }).fleet.nodes).toBe(6)
  })

  it('processor: at the peak the others answer for who is lost', () => {
    const writeCpu = { once: { each: 100e-6, perByte: 0 }, copy: { each: 100e-6, perByte: 0 } }
    const useCase = { ...QUESTION.useCase, items: 1000, writesPerSecond: 2500, peakFactor: 2 }
    // 5000 writes of 400 µs: two cores. Three nodes bear 2.1, and one is lost.
    const plan = planOf({ ...QUESTION, useCase, costModel: { ...COST_MODEL, writeCpu } })
    expect(plan.fleet.nodes).toBe(4)
    expect(plan.load.cores).toBeCloseTo(2 / 3, 2)
    expect(plan.tightest).toBe('cores')
  })

  it('network: values that are read go out, and travel between nodes where none has a copy', () => {
    const useCase = { ...QUESTION.useCase, items: 1000, readsPerSecond: 150_000 }
    // 135 MB/s to clients. Of five nodes two have no copy of an item; they ask two others, and in one read of ten the third: 0.4 x 2.1 x 135
    // more. Four nodes, when one is lost, share 248 MB/s.
    const plan = planOf({ ...QUESTION, useCase })
    expect(plan.fleet.nodes).toBe(5)
    expect(plan.load.networkBytesPerSecond / 62.1e6).toBeCloseTo(1, 2)
  })

  it('disk: live data once more than it takes, for the day that files are damaged', () => {
    const costModel = { ...COST_MODEL, diskFactor: 2 }
    const nodes = { ...QUESTION, nodes: 3, costModel }
    expect(planOf(nodes).load.diskBytes).toBe(10e6 * 900 * 3)
    expect(planOf({ ...nodes, isDurable: false }).load.diskBytes).toBe(0)
    const small = { ...QUESTION.machine, diskBytes: 10 * GIB }
    expect(planOf({ ...nodes, machine: small })).toMatchObject({ fits: false, tightest: 'diskBytes', monthsLeft: 0 })
  })

  it('says until when nodes that are there do', () => {
    const useCase = { ...QUESTION.useCase, monthlyGrowth: 0.01 }
    // 615 of 1024 partitions, 6.006 GB, may grow to 6.4 GiB, by a factor of 1.144: 13.5 months at one percent.
    expect(planOf({ ...QUESTION, useCase, nodes: 6 })).toMatchObject({ fits: true, monthsLeft: 13.5 })
    expect(planOf({ ...QUESTION, useCase, nodes: 6, months: 14 })).toMatchObject({ fits: false, monthsLeft: 13.5 })
    expect(planOf({ ...QUESTION, useCase, nodes: 5 })).toMatchObject({ fits: false, monthsLeft: 0 })
  })

  it('keeps what expires while somebody is away', () => {
    const useCase = { ...QUESTION.useCase, items: null, writesPerSecond: 10_000, lifetimeSeconds: 600 }
    const [hour, none] = [3600, 0].map((awaySeconds) => planOf({ ...QUESTION, useCase, nodes: 3, awaySeconds }))
    // Three nodes have everything, ten minutes of it; and an hour more while one is away.
    expect(none?.load.memoryBytes).toBe(6e6 * 1000)
    expect(hour?.load.memoryBytes).toBe(42e6 * 1000)
  })

  it('tells what cannot be had', () => {
    const two = { ...QUESTION, zones: 2, safety: { ...QUESTION.safety, loseZones: 1 } }
    expect(planFor(two)).toEqual({ type: 'no-copies' })
    expect(planFor({ ...QUESTION, useCase: { ...QUESTION.useCase, items: 1e12 } })).toEqual({ type: 'no-nodes' })
    // Who wants fewer copies than it takes is told.
    expect(planOf({ ...QUESTION, copies: 2 })).toMatchObject({ fleet: { copies: 2 }, keepsQuorums: false })
  })
})

describe('laws', () => {
  const questions = fc
    .record({
      items: fc.option(fc.integer({ min: 1, max: 30_000_000 }), { nil: null }),
      valueBytes: fc.integer({ min: 0, max: 20_000 }),
      writes: fc.integer({ min: 0, max: 5000 }),
      reads: fc.integer({ min: 0, max: 20_000 }),
      lifetimeSeconds: fc.option(fc.integer({ min: 60, max: 200_000 }), { nil: null }),
      growth: fc.integer({ min: 0, max: 10 }),
      months: fc.integer({ min: 0, max: 24 }),
      zones: fc.constantFrom(1, 3, 4, 5),
      loseNodes: fc.integer({ min: 0, max: 2 }),
      loseZone: fc.boolean(),
      memory: fc.constantFrom(4, 8, 16, 64),
      isDurable: fc.boolean(),
    })
    .map((any): CapacityQuery => ({
      ...QUESTION,
      useCase: {
        ...{ items: any.items, keyBytes: 30, valueBytes: any.valueBytes, writesPerSecond: any.writes },
        ...{ readsPerSecond: any.reads, createsPerSecond: null, peakFactor: 2, lifetimeSeconds: any.lifetimeSeconds },
        monthlyGrowth: any.growth / 100,
      },
      machine: { ...QUESTION.machine, memoryBytes: any.memory * GIB },
      ...{ months: any.months, zones: any.zones, isDurable: any.isDurable, awaySeconds: 600, costModel: MEASURED },
      safety: { ...QUESTION.safety, loseNodes: any.loseNodes, loseZones: any.loseZone && any.zones > 1 ? 1 : 0 },
    }))
  const nodesFor = (query: CapacityQuery): number => {
    const answer = planFor(query)
    return answer.type === 'plan' ? answer.plan.fleet.nodes : Infinity
  }

  it('what is recommended stands its own check, and no fewer do', () => {
    fc.assert(
      fc.property(questions, (query) => {
        const answer = planFor(query)
        if (answer.type !== 'plan') return
        const { fleet, load, limits, monthsLeft } = answer.plan
        const again = planOf({ ...query, nodes: fleet.nodes })
        expect(again).toEqual(answer.plan)
        expect(again).toMatchObject({ fits: true, keepsQuorums: true })
        for (const resource of Object.keys(load) as Resource[])
          expect(load[resource]).toBeLessThanOrEqual(limits[resource])
        expect(monthsLeft ?? Infinity).toBeGreaterThanOrEqual(query.months)
        const fewer = fleet.nodes - fleet.zones
        if (fewer < fleet.copies) return
        const { fits, keepsQuorums } = planOf({ ...query, nodes: fewer })
        expect(fits && keepsQuorums).toBe(false)
      }),
      { numRuns: 40 },
    )
  })

  it('more of anything never takes fewer nodes', () => {
    const more: ((query: CapacityQuery) => CapacityQuery)[] = [
      (query) => ({ ...query, months: query.months + 6 }),
      (query) => ({ ...query, awaySeconds: query.awaySeconds * 10 }),
      (query) => ({ ...query, machine: { ...query.machine, memoryBytes: query.machine.memoryBytes / 2 } }),
      (query) => ({ ...query, safety: { ...query.safety, loseNodes: query.safety.loseNodes + 1 } }),
      ...(['items', 'valueBytes', 'writesPerSecond', 'readsPerSecond', 'peakFactor', 'lifetimeSeconds'] as const).map(
        (name) => (query: CapacityQuery) => {
          const { useCase } = query
          const value = useCase[name]
          // As many items that live longer are fewer that expire.
          const isOther = value === null || (name === 'lifetimeSeconds' && useCase.items !== null)
          return isOther ? query : { ...query, useCase: { ...useCase, [name]: value * 2 } }
        },
      ),
    ]
    fc.assert(
      fc.property(questions, fc.constantFrom(...more), (query, change) => {
        expect(nodesFor(change(query))).toBeGreaterThanOrEqual(nodesFor(query))
      }),
      { numRuns: 60 },
    )
  })
})
