import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { MalformedBytes } from '../../../src/core/bytes.ts'
import {
  decodeFormationView,
  encodeFormationView,
  type FormationParams,
} from '../../../src/core/membership/formation-view.ts'
import { ClusterFormation, clusterIdOf } from '../../../src/core/membership/formation.ts'
import { isUuid } from '../../../src/core/membership/identity.ts'
import type { Identity } from '../../../src/core/membership/identity.ts'

const PARAMS: FormationParams = { clusterName: 'test', partitions: 64, defaults: '{}', expect: 5 }

function identity(number: number, actor = 0): Identity {
  return {
    name: `node-${number}`,
    storage: `00000000-0000-4000-8000-${String(number * 1000 + actor).padStart(12, '0')}`,
    peerAddress: `10.0.0.${number}:7481`,
    clientAddress: `10.0.0.${number}:7480`,
    weight: 1,
    zone: '',
  }
}

class Candidate {
  readonly identity: Identity
  readonly formation: ClusterFormation
  constructor(who: Identity, params: FormationParams = PARAMS) {
    this.identity = who
    this.formation = new ClusterFormation(who, params)
  }
  receive(other: Candidate): void {
    this.formation.receive(other.identity, decodeFormationView(encodeFormationView(other.formation.view)))
  }
  freeze(): void {
    this.formation.freeze(() => true)
  }
}

const candidates = (count: number, params = PARAMS): Candidate[] =>
  Array.from({ length: count }, (_, i) => new Candidate(identity(i), params))

function meetAll(all: readonly Candidate[], rounds = 3): void {
  for (let round = 0; round < rounds; round++) {
    for (const a of all) for (const b of all) if (a !== b) a.receive(b)
    for (const one of all) one.freeze()
  }
}

const committedOf = (all: readonly Candidate[]): string[][] =>
  all.flatMap(({ formation: { status } }) =>
    status.state === 'formed' ? [status.table.members.map(({ name, storage }) => `${name}/${storage}`)] : [],
  )

/** Pairs [a, b] in which a receives b's view. If a equals b, that candidate freezes its view. */
const someMeetings = fc.array(fc.tuple(fc.nat({ max: 6 }), fc.nat({ max: 6 })), { maxLength: 160 })

function meet(all: readonly Candidate[], meetings: readonly (readonly [number, number])[]): void {
  for (const [a, b] of meetings) {
    if (a >= all.length || b >= all.length) continue
    if (a === b) all[a]!.freeze()
    else all[a]!.receive(all[b]!)
  }
}

describe('initial members', () => {
  test('all form the same table, in whatever order they meet', async () => {
    await fc.assert(
      fc.property(someMeetings, (meetings) => {
        const all = candidates(5)
        meet(all, meetings)
        meetAll(all)
        const tables = all.map(({ formation: { status } }) => (status.state === 'formed' ? status.table : null))
        expect(new Set(tables.map((table) => table?.encode().toString('hex'))).size).toBe(1)
        expect(tables[0]?.names).toEqual(['node-0', 'node-1', 'node-2', 'node-3', 'node-4'])
        expect(isUuid(tables[0]?.clusterId ?? '')).toBe(true)
      }),
    )
  })

  test.each([6, 7])('never form different clusters from %i candidates for five places', async (count) => {
    let committedRuns = 0
    await fc.assert(
      fc.property(someMeetings, (meetings) => {
        const all = candidates(count)
        meet(all, meetings)
        meetAll(all, 2)
        const committed = committedOf(all)
        if (committed.length > 0) committedRuns++
        expect(new Set(committed.map(String)).size).toBeLessThanOrEqual(1)
      }),
      { numRuns: 400 },
    )
    expect(committedRuns).toBeGreaterThan(0)
  })

  test('never form different clusters that share a storage identity, even if candidates lose their storage', async () => {
    const places = [0, 1, 2, 3, 4, 5, 6]
    // Random pairs alone almost never complete a formation, so five candidates also meet for some rounds.
    const step = fc.record({
      wiped: fc.subarray(places),
      meetings: someMeetings,
      group: fc.subarray(places, { minLength: 5, maxLength: 5 }),
      rounds: fc.nat(3),
    })
    let runsWithSeveral = 0
    await fc.assert(
      fc.property(fc.array(step), (steps) => {
        const all = candidates(7)
        const committed = new Map<string, string[]>()
        let actors = 0
        for (const { wiped, meetings, group, rounds } of steps) {
          for (const at of wiped) all[at] = new Candidate(identity(at, ++actors))
          meetAll(
            group.map((at) => all[at]!),
            rounds,
          )
          meet(all, meetings)
          for (const view of committedOf(all)) committed.set(String(view), view)
        }
        if (committed.size > 1) runsWithSeveral++
        const members = [...committed.values()].flat()
        expect(new Set(members).size).toBe(members.length)
      }),
      { numRuns: 200 },
    )
    expect(runsWithSeveral).toBeGreaterThan(0)
  })

  test('are the first by name if too many candidates have all met', () => {
    const all = candidates(7)
    for (const a of all) for (const b of all) if (a !== b) a.receive(b)
    meetAll(all)
    expect(committedOf(all)).toHaveLength(5)
    expect(all.slice(5).map(({ formation: { status } }) => status)).toMatchObject(
      [5, 6].map(() => ({ state: 'discovering', missing: 0 })),
    )
  })

  test('form a cluster at once if only one is expected', () => {
    const { status } = new ClusterFormation(identity(1), { ...PARAMS, expect: 1 })
    expect(status.state).toBe('formed')
  })

  test('wait for the last member and report what is missing', () => {
    const all = candidates(5)
    meetAll(all.slice(0, 4))
    expect(all[0]!.formation.status).toEqual({
      state: 'discovering',
      known: ['node-0', 'node-1', 'node-2', 'node-3'],
      missing: 1,
      refused: [],
    })
    all[0]!.receive(all[4]!)
    all[0]!.freeze()
    expect(all[0]!.formation.status).toMatchObject({
      state: 'frozen',
      silent: ['node-1', 'node-2', 'node-3', 'node-4'],
    })
  })

  test('report a member of the frozen view that returned with different storage', () => {
    const all = candidates(5)
    for (const other of all.slice(1)) all[0]!.receive(other)
    all[0]!.freeze()
    all[4] = new Candidate(identity(4, 1))
    meetAll(all)
    expect(all[0]!.formation.status).toMatchObject({ state: 'frozen', replaced: ['node-4'] })
    expect(committedOf(all)).toEqual([])
  })

  test('report a member that froze a different view', () => {
    const all = candidates(6)
    for (const i of [1, 2, 3, 4]) all[0]!.receive(all[i]!)
    for (const i of [1, 2, 3, 4]) all[5]!.receive(all[i]!)
    all[0]!.freeze()
    all[5]!.freeze()
    all[1]!.receive(all[0]!)
    all[5]!.receive(all[1]!)
    expect(all[5]!.formation.status).toMatchObject({ state: 'frozen', disagreeing: ['node-1'] })
  })

  test('refuse candidates that were started for another cluster', () => {
    const [mine] = candidates(1)
    const others: [Partial<FormationParams>, string][] = [
      [{ clusterName: 'x' }, 'cluster-name'],
      [{ partitions: 128 }, 'partitions'],
      [{ expect: 3 }, 'expect'],
      [{ defaults: '{"n":1}' }, 'defaults'],
    ]
    for (const [i, [params]] of others.entries())
      mine!.receive(new Candidate(identity(i + 1), { ...PARAMS, ...params }))
    mine!.receive(new Candidate(identity(0, 9)))
    expect(mine!.formation.status).toMatchObject({
      state: 'discovering',
      missing: 4,
      refused: [
        { name: 'node-0', reason: 'name-taken' },
        ...others.map(([, reason], i) => ({ name: `node-${i + 1}`, reason })),
      ],
    })
  })

  test('restore a frozen view after a restart, unless the settings or the storage changed', () => {
    const all = candidates(6)
    for (const other of all.slice(1, 5)) all[0]!.receive(other)
    all[0]!.freeze()
    const kept = all[0]!.formation.view
    const again = new ClusterFormation({ ...identity(0), peerAddress: 'moved:1' }, PARAMS, kept)
    again.receive(all[5]!.identity, all[5]!.formation.view)
    expect(again.frozen).toBe(true)
    expect(again.view.candidates.map(({ name }) => name)).toEqual(kept.candidates.map(({ name }) => name))
    expect(clusterIdOf(again.view)).toBe(clusterIdOf(kept))
    expect(() => new ClusterFormation(identity(0), { ...PARAMS, expect: 3 }, kept)).toThrow('different settings')
    expect(() => new ClusterFormation(identity(0, 1), PARAMS, kept)).toThrow('different settings')
  })
})

describe('the cluster’s id', () => {
  test('is a version 8 UUID that depends on names, storage identities and parameters, but not on addresses', () => {
    const view = { ...PARAMS, candidates: [0, 1, 2, 3, 4].map((i) => identity(i)) }
    const id = clusterIdOf(view)
    expect(id).toMatch(/^[0-9a-f]{8}-[0-9a-f]{4}-8[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/)
    expect(clusterIdOf({ ...view, candidates: view.candidates.map((c) => ({ ...c, peerAddress: '' })) })).toBe(id)
    expect(clusterIdOf({ ...view, clusterName: 'other' })).not.toBe(id)
    expect(clusterIdOf({ ...view, partitions: 128 })).not.toBe(id)
    expect(clusterIdOf({ ...view, candidates: view.candidates.with(4, identity(4, 1)) })).not.toBe(id)
  })
})

test('a malformed formation view is rejected', async () => {
  const bytes = encodeFormationView({ ...PARAMS, candidates: [0, 1, 2].map((i) => identity(i)) })
  await fc.assert(
    fc.property(fc.nat(), fc.integer({ min: 0, max: 255 }), (at, byte) => {
      expect(() => decodeFormationView(bytes.subarray(0, at % bytes.length))).toThrow(MalformedBytes)
      const altered = Buffer.from(bytes)
      altered[at % bytes.length] = byte
      try {
        expect(encodeFormationView(decodeFormationView(altered))).toEqual(altered)
      } catch (error) {
        expect(error).toBeInstanceOf(MalformedBytes)
      }
    }),
  )
})
