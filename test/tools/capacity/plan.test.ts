import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { MEASURED } from '../../../src/tools/capacity/measured.ts'
import { type CapacityPlan, planFor, type CapacityQuery, type Resource } from '../../../src/tools/capacity/plan.ts'
import { COST_MODEL, GIB, LEVEL, QUESTION } from './example.ts'

function planOf(query: CapacityQuery): CapacityPlan {
  const answer = planFor(query)
  if (answer.type !== 'plan') throw new Error(answer.type)
  return answer.plan
}

describe('examples that can be checked by hand', () => {
  it('memory: 30 GB in three copies', () => {
    const plan = planOf(QUESTION)
    // 8 GiB, less 1 GiB for the system, 5 % of the rest and 256 MiB for hints, leaves 6.4 GiB for data. Five nodes hold
    // 6 GB each, but 7.5 GB after one is removed. Six nodes hold 6 GB each after one is removed.
    expect(plan.limits.memoryBytes / GIB).toBeCloseTo(6.4, 5)
    expect(plan.fleet).toEqual({ nodes: 6, zones: 1, copies: 3 })
    expect(plan.load.memoryBytes / 6e9).toBeCloseTo(1, 2)
    expect(plan).toMatchObject({ tightest: 'memoryBytes', fits: true, keepsQuorums: true, monthsLeft: null })
  })

  it("zones: the survivor in a zone of two takes all of the other node's data", () => {
    const inZones = { ...QUESTION, zones: 3 }
    // Each zone holds a full copy (10 GB) and needs three nodes: with two, the survivor would have to hold all of it.
    expect(planOf(inZones).fleet.nodes).toBe(9)
    expect(planOf({ ...inZones, safety: { ...QUESTION.safety, loseNodes: 0, loseZones: 1 } }).fleet.nodes).toBe(6)
  })

  it("CPU: the remaining nodes serve a failed node's requests at peak load", () => {
    const writeCpu = { once: { each: 100e-6, perByte: 0 }, copy: { each: 100e-6, perByte: 0 } }
    const useCase = { ...QUESTION.useCase, items: 1000, writesPerSecond: 2500, peakFactor: 2 }
    // 5000 writes of 400 µs need two cores. Three nodes provide 2.1, and a fourth covers the failure.
    const plan = planOf({ ...QUESTION, useCase, costModel: { ...COST_MODEL, writeCpu } })
    expect(plan.fleet.nodes).toBe(4)
    expect(plan.load.cores).toBeCloseTo(2 / 3, 2)
    expect(plan.tightest).toBe('cores')
  })

  it('CPU: finds a size that suffices although the next ones do not', () => {
    const writeCpu = { once: { each: 100e-6, perByte: 0 }, copy: { each: 0, perByte: 0 } }
    const growth = { write: { factorMax: 10, halfwayNodes: 9 }, read: LEVEL }
    const queryAt = (writesPerSecond: number): CapacityQuery => ({
      ...QUESTION,
      useCase: { ...QUESTION.useCase, items: 1000, valueBytes: 0, writesPerSecond },
      ...{ copies: 3, safety: { ...QUESTION.safety, loseNodes: 0 }, costModel: { ...COST_MODEL, writeCpu, growth } },
    })
    // A write takes 100 µs on three nodes, 190 µs on four and 550 µs on twelve.
    expect(planOf(queryAt(20_000)).fleet.nodes).toBe(3)
    expect(planOf({ ...queryAt(20_000), nodes: 4 })).toMatchObject({
      fits: false,
      load: { cores: expect.closeTo(0.95) as number },
    })
    expect(planOf({ ...queryAt(20_000), nodes: 12 }).load.cores).toBeCloseTo(11 / 12)
    expect(planOf(queryAt(22_000)).fleet.nodes).toBeGreaterThan(12)
  })

  it('network: reads send values to clients, and between nodes if the coordinator has no copy', () => {
    const useCase = { ...QUESTION.useCase, items: 1000, readsPerSecond: 150_000 }
    // 135 MB/s go to clients. Two of five nodes have no copy of an item. They ask two replicas, and the third in one
    // read out of ten, which adds 0.4 × 2.1 × 135 MB/s. With one node down, four nodes share 248 MB/s.
    const plan = planOf({ ...QUESTION, useCase })
    expect(plan.fleet.nodes).toBe(5)
    expect(plan.load.networkBytesPerSecond / 62.1e6).toBeCloseTo(1, 2)
  })

  it('disk: reserves one more copy of the live data for recovery from corruption', () => {
    const costModel = { ...COST_MODEL, diskFactor: 2 }
    const nodes = { ...QUESTION, nodes: 3, costModel }
    expect(planOf(nodes).load.diskBytes).toBe(10e6 * 900 * 3)
    expect(planOf({ ...nodes, isDurable: false }).load.diskBytes).toBe(0)
    const small = { ...QUESTION.machine, diskBytes: 10 * GIB }
    expect(planOf({ ...nodes, machine: small })).toMatchObject({ fits: false, tightest: 'diskBytes', monthsLeft: 0 })
  })

  it('reports how long an existing cluster lasts', () => {
    const useCase = { ...QUESTION.useCase, monthlyGrowth: 0.01 }
    // 615 of 1024 partitions (6.006 GB) may grow to 6.4 GiB, a factor of 1.144. At 1 % a month that takes 13.5 months.
    expect(planOf({ ...QUESTION, useCase, nodes: 6 })).toMatchObject({ fits: true, monthsLeft: 13.5 })
    expect(planOf({ ...QUESTION, useCase, nodes: 6, months: 14 })).toMatchObject({ fits: false, monthsLeft: 13.5 })
    expect(planOf({ ...QUESTION, useCase, nodes: 5 })).toMatchObject({ fits: false, monthsLeft: 0 })
  })

  it('counts the markers of expired items, which cannot be purged while a node is down', () => {
    const useCase = { ...QUESTION.useCase, items: null, writesPerSecond: 10_000, lifetimeSeconds: 600 }
    const [hour, none] = [3600, 0].map((awaySeconds) => planOf({ ...QUESTION, useCase, nodes: 3, awaySeconds }))
    // While one of three nodes is down, the others hold another hour's markers of 250 bytes.
    expect(hour!.load.memoryBytes - none!.load.memoryBytes).toBeCloseTo(36e6 * 250, 0)
  })

  it('counts what expired items take while all nodes are up', () => {
    const useCase = { ...QUESTION.useCase, items: null, writesPerSecond: 10_000, lifetimeSeconds: 2 }
    const { memoryBytes } = planOf({ ...QUESTION, useCase, nodes: 3, awaySeconds: 0 }).load
    // An item lives for 2 s and is purged within 30 s. Its record, with a result in place of the value, stays for 300 s.
    expect(memoryBytes).toBeCloseTo(10_000 * (32 * 1000 + 300 * (100 + useCase.keyBytes + 100)), 0)
  })

  it('reports requirements that cannot be met', () => {
    const two = { ...QUESTION, zones: 2, safety: { ...QUESTION.safety, loseZones: 1 } }
    expect(planFor(two)).toEqual({ type: 'no-copies' })
    expect(planFor({ ...QUESTION, useCase: { ...QUESTION.useCase, items: 1e12 } })).toEqual({ type: 'no-nodes' })
    // The plan reports it if the requested number of copies is too small.
    expect(planOf({ ...QUESTION, copies: 2 })).toMatchObject({ fleet: { copies: 2 }, keepsQuorums: false })
  })
})

describe('properties', () => {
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

  it('the recommended cluster passes the check, and no smaller one does', async () => {
    await fc.assert(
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
        for (let nodes = fleet.nodes - fleet.zones; nodes >= fleet.copies; nodes -= fleet.zones) {
          const { fits, keepsQuorums } = planOf({ ...query, nodes })
          expect(fits && keepsQuorums).toBe(false)
        }
      }),
      { numRuns: 40 },
    )
  })

  it('higher requirements never need fewer nodes', async () => {
    const more: ((query: CapacityQuery) => CapacityQuery)[] = [
      (query) => ({ ...query, months: query.months + 6 }),
      (query) => ({ ...query, awaySeconds: query.awaySeconds * 10 }),
      (query) => ({ ...query, machine: { ...query.machine, memoryBytes: query.machine.memoryBytes / 2 } }),
      ...(['items', 'valueBytes', 'writesPerSecond', 'readsPerSecond', 'peakFactor', 'lifetimeSeconds'] as const).map(
        (name) => (query: CapacityQuery) => {
          const { useCase } = query
          const value = useCase[name]
          // With a fixed number of items, a longer lifetime means fewer expiries.
          const isOther = value === null || (name === 'lifetimeSeconds' && useCase.items !== null)
          return isOther ? query : { ...query, useCase: { ...useCase, [name]: value * 2 } }
        },
      ),
    ]
    await fc.assert(
      fc.property(questions, fc.constantFrom(...more), (query, change) => {
        expect(nodesFor(change(query))).toBeGreaterThanOrEqual(nodesFor(query))
      }),
      { numRuns: 60 },
    )
  })

  // The number of copies is held fixed. With more copies, more reads find the value on their coordinator, so a cluster
  // that is limited by its network can be smaller.
  it('tolerating one more failed node never needs fewer nodes for the same number of copies', async () => {
    await fc.assert(
      fc.property(questions, fc.constantFrom(3, 5), (question, copies) => {
        const query = { ...question, copies }
        const safety = { ...query.safety, loseNodes: query.safety.loseNodes + 1 }
        expect(nodesFor({ ...query, safety })).toBeGreaterThanOrEqual(nodesFor(query))
      }),
      { numRuns: 20 },
    )
  })
})
