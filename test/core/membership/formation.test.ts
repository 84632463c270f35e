import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { MalformedBytes } from '../../../src/core/bytes.ts'
import { decodeFormationView, encodeFormationView } from '../../../src/core/membership/formation-view.ts'
import { ClusterFormation, clusterIdOf } from '../../../src/core/membership/formation.ts'
import type { FormationParams } from '../../../src/core/membership/formation.ts'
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

/** Who hears whom; itself: it freezes what it has gathered. */
const someMeetings = fc.array(fc.tuple(fc.nat({ max: 6 }), fc.nat({ max: 6 })), { maxLength: 160 })

function meet(all: readonly Candidate[], meetings: readonly (readonly [number, number])[]): void {
  for (const [a, b] of meetings) {
    if (a >= all.length || b >= all.length) continue
    if (a === b) all[a]!.freeze()
    else all[a]!.receive(all[b]!)
  }
}

describe('founders', () => {
  test('all settle on one table, whatever the order in which they meet', () => {
    fc.assert(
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

  test.each([6, 7])('never settle on different views when there are %i candidates for five places', (count) => {
    let committedRuns = 0
    fc.assert(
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

  test('never settle on different views that share a storage, when candidates also lose theirs', () => {
    fc.assert(
      fc.property(fc.array(fc.tuple(fc.nat({ max: 6 }), fc.nat({ max: 7 })), { maxLength: 160 }), (steps) => {
        const all = candidates(7)
        const committed = new Map<string, string[]>()
        let actors = 0
        for (const [a, b] of steps) {
          if (b === 7) all[a] = new Candidate(identity(a, ++actors))
          else meet(all, [[a, b]])
          for (const keyState of committedOf(all)) committed.set(String(keyState), keyState)
        }
        const keyStates = [...committed.values()]
        for (const x of keyStates)
          for (const y of keyStates) if (x !== y) expect(x.some((pair) => y.includes(pair))).toBe(false)
      }),
      { numRuns: 400 },
    )
  })

  test('of more than are expected the first by name found it, wherever all have met', () => {
    const all = candidates(7)
    for (const a of all) for (const b of all) if (a !== b) a.receive(b)
    meetAll(all)
    expect(committedOf(all)).toHaveLength(5)
    expect(all.slice(5).map(({ formation: { status } }) => status)).toMatchObject(
      [5, 6].map(() => ({ state: 'discovering', missing: 0 })),
    )
  })

  test('one alone founds at once', () => {
    const { status } = new ClusterFormation(identity(1), { ...PARAMS, expect: 1 })
    expect(status.state).toBe('formed')
  })

  test('wait for the last one, and say for whom', () => {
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

  test('say why they do not settle: another storage behind a name of the frozen view', () => {
    const all = candidates(5)
    for (const other of all.slice(1)) all[0]!.receive(other)
    all[0]!.freeze()
    all[4] = new Candidate(identity(4, 1))
    meetAll(all)
    expect(all[0]!.formation.status).toMatchObject({ state: 'frozen', replaced: ['node-4'] })
    expect(committedOf(all)).toEqual([])
  })

  test('say why they do not settle: too many candidates froze different views', () => {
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

  test('take a frozen view up again after a restart, and nothing under other settings', () => {
    const all = candidates(6)
    for (const other of all.slice(1, 5)) all[0]!.receive(other)
    all[0]!.freeze()
    const kept = all[0]!.formation.view
    const again = new ClusterFormation({ ...identity(0), peerAddress: 'moved:1' }, PARAMS, kept)
    again.receive(all[5]!.identity, all[5]!.formation.view)
    expect(again.frozen).toBe(true)
    expect(again.view.candidates.map(({ name }) => name)).toEqual(kept.candidates.map(({ name }) => name))
    expect(clusterIdOf(again.view)).toBe(clusterIdOf(kept))
    expect(() => new ClusterFormation(identity(0), { ...PARAMS, expect: 3 }, kept)).toThrow('other settings')
    expect(() => new ClusterFormation(identity(0, 1), PARAMS, kept)).toThrow('other settings')
  })
})

describe('the cluster’s id', () => {
  test('is a UUID of version 8 that depends on names, storages and terms, not on addresses', () => {
    const keyState = { ...PARAMS, candidates: [0, 1, 2, 3, 4].map((i) => identity(i)) }
    const id = clusterIdOf(keyState)
    expect(id).toMatch(/^[0-9a-f]{8}-[0-9a-f]{4}-8[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/)
    expect(clusterIdOf({ ...keyState, candidates: keyState.candidates.map((c) => ({ ...c, peerAddress: '' })) })).toBe(
      id,
    )
    expect(clusterIdOf({ ...keyState, clusterName: 'other' })).not.toBe(id)
    expect(clusterIdOf({ ...keyState, partitions: 128 })).not.toBe(id)
    expect(clusterIdOf({ ...keyState, candidates: keyState.candidates.with(4, identity(4, 1)) })).not.toBe(id)
  })
})

test('bytes that are not a founding view are refused', () => {
  const bytes = encodeFormationView({ ...PARAMS, candidates: [0, 1, 2].map((i) => identity(i)) })
  fc.assert(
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
