import { describe, expect, test } from 'vitest'
import { Dialing, type DialOutcome } from '../../../src/dynamo/link/dialing.ts'
import { MEMBER_AT_OWN_ADDRESS, MEMBER_UNRESOLVED, UNRESOLVED } from '../../../src/dynamo/link/join-problems.ts'
import { DEFAULT_LINK_SETTINGS } from '../../../src/dynamo/link/settings.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { SimulatedProcess } from '../../../src/simulator/machines/simulated-process.ts'
import { VirtualTime } from '../../../src/simulator/machines/virtual-clock.ts'

/** A node that dials seeds by name. The test controls what names resolve to and which node answers at each address. */
class Seeker {
  readonly time = new VirtualTime()
  readonly names = new Map<string, readonly string[] | 'no answer'>()
  readonly nodes = new Map<string, string>()
  readonly linked = new Set<string>()
  readonly asked: string[] = []
  /** The outcome at an address where no node answers. */
  failure: DialOutcome = { kind: 'failed', problem: null }
  readonly dialing: Dialing

  constructor(seeds: readonly string[]) {
    const { clock } = new SimulatedProcess(this.time, 'me')
    this.dialing = new Dialing({
      onPersistentProblem: () => {},
      clock,
      random: new SeededRandom(1),
      settings: DEFAULT_LINK_SETTINGS,
      seeds,
      resolve: (name) => {
        this.asked.push(name)
        const addresses = this.names.get(name) ?? []
        return addresses === 'no answer' ? new Promise(() => {}) : Promise.resolve(addresses)
      },
      self: () => 'me',
      members: () => [...new Set(this.nodes.values())].map((name) => ({ name, peerAddress: `${name}:7481` })),
      linked: (member) => this.linked.has(member),
      dial: (address): Promise<DialOutcome> => {
        const found = this.nodes.get(address)
        if (found === undefined) return Promise.resolve(this.failure)
        this.linked.add(found)
        this.dialing.learn(found, `${found}:7481`)
        return Promise.resolve({ kind: 'open', found })
      },
    })
  }
}

describe('seeds', () => {
  test('a name that does not resolve is retried forever, with backoff', async () => {
    const seeker = new Seeker(['gone:7481'])
    seeker.dialing.start()
    await seeker.time.runFor(60_000)
    expect(seeker.asked.length).toBeGreaterThan(50)
    expect(seeker.asked.length).toBeLessThan(140)
    seeker.names.set('gone:7481', ['10.0.0.7:7481'])
    seeker.nodes.set('10.0.0.7:7481', 'back')
    await seeker.time.runFor(1100)
    expect([...seeker.linked]).toEqual(['back'])
  })

  test('a DNS lookup that hangs does not delay the other seeds', async () => {
    const seeker = new Seeker(['silent:7481', 'tasks:7481'])
    seeker.names.set('silent:7481', 'no answer').set('tasks:7481', ['10.0.0.7:7481'])
    seeker.nodes.set('10.0.0.7:7481', 'one')
    seeker.dialing.start()
    await seeker.time.runFor(100)
    expect([...seeker.linked]).toEqual(['one'])
  })

  test('a member is redialed at the address where it answered, whatever address it advertises', async () => {
    const seeker = new Seeker(['tasks:7481'])
    seeker.names.set('tasks:7481', ['10.0.0.7:7481'])
    seeker.nodes.set('10.0.0.7:7481', 'one')
    seeker.dialing.start()
    await seeker.time.runFor(1000)
    expect([...seeker.linked]).toEqual(['one'])
    seeker.names.set('tasks:7481', [])
    await seeker.time.runFor(10_000)
    seeker.linked.clear()
    seeker.dialing.dialMissing()
    await seeker.time.runFor(1000)
    expect([...seeker.linked]).toEqual(['one'])
  })
})

test("the reason of a member's last failed dial is kept until it links", async () => {
  const seeker = new Seeker([])
  seeker.nodes.set('10.0.0.7:7481', 'one')
  seeker.failure = { kind: 'failed', problem: UNRESOLVED }
  seeker.dialing.start()
  await seeker.time.runFor(2000)
  expect(seeker.dialing.failureOf('one')).toEqual({ address: 'one:7481', problem: MEMBER_UNRESOLVED })
  seeker.failure = { kind: 'self' }
  await seeker.time.runFor(2000)
  expect(seeker.dialing.failureOf('one')?.problem).toBe(MEMBER_AT_OWN_ADDRESS)
  seeker.nodes.set('one:7481', 'one')
  await seeker.time.runFor(2000)
  expect(seeker.dialing.failureOf('one')).toBeNull()
})
