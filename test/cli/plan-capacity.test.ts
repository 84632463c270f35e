// What a person gets who has to order machines: an answer, or a reason; what is said and what is printed; exit statuses.

import { describe, expect, it } from 'vitest'
import type { Span } from '../../src/capacity/loss.ts'
import type { Plan } from '../../src/capacity/plan.ts'
import { runCli } from './fake-node.ts'

const CARTS = '--items 3M --value-size 8KB --writes 2000 --reads 10000 --growth 5%'.split(' ')
const plan = (...more: string[]) => runCli(['plan-capacity', ...more])

interface Printed {
  readonly plan: Plan
  readonly alternatives: readonly unknown[]
  readonly loss: { readonly refillSeconds: Span }
}

/** The value behind a name at the beginning of a line. */
function fact(printed: string, name: string): string {
  const line = printed.split('\n').find((candidate) => candidate.startsWith(`${name}  `))
  return line?.slice(name.length).trim() ?? ''
}

describe('quorate plan-capacity', () => {
  it('says how many nodes, and what decides', async () => {
    const { status, stdout, stderr } = await plan(...CARTS, '--lose-nodes', '2', '--lose-zones', '1')
    expect([status, stderr]).toEqual([0, ''])
    expect(fact(stdout, 'nodes')).toMatch(/^\d+, \d+ in each of 3 zones$/)
    expect(fact(stdout, 'copies')).toBe('5 of each item; 3 acknowledge a write, 3 answer a read')
    // 1.05 to the twelfth.
    expect(fact(stdout, 'items')).toMatch(/^5,387,5\d\d of 7\.8 KiB$/)
    expect(stdout).toContain('with 2 nodes or 1 zone lost')
    expect(stdout).toContain('quorate bucket NAME n=5 r=quorum w=quorum')
  })

  it('prints the same as JSON', async () => {
    const [{ stdout: text }, { stdout: json, stderr }] = [await plan(...CARTS), await plan(...CARTS, '--json')]
    expect(stderr).toBe('')
    const { plan: found, alternatives, loss } = JSON.parse(json) as Printed
    expect(fact(text, 'nodes')).toBe(String(found.fleet.nodes))
    expect(found).toMatchObject({ fits: true, keepsQuorums: true, fleet: { copies: 3, zones: 1 } })
    expect(alternatives.length).toBeGreaterThan(3)
    expect(loss.refillSeconds.busy).toBeGreaterThan(loss.refillSeconds.calm)
  })

  it('says how long a lost node takes to fill, at best and at worst, and what one copy is worth', async () => {
    const { stdout } = await plan(...CARTS)
    expect(fact(stdout, 'back empty, or replaced')).toMatch(/ again after \S+ \w+, on busy machines up to \S+ \w+$/)
    expect(fact(stdout, 'until then')).toBe('no other node may be lost')
    const single = await plan(...CARTS, '--lose-nodes', '0', '--nodes', '9')
    expect(fact(single.stdout, 'back empty, or removed')).toBe('what it held is lost')
  })

  it('tells whether nodes that are there do, by its exit status too', async () => {
    const { plan: fewest } = JSON.parse((await plan(...CARTS, '--json')).stdout) as Printed
    const { nodes } = fewest.fleet
    const enough = await plan(...CARTS, '--nodes', String(nodes))
    expect([enough.status, enough.stderr]).toEqual([0, ''])
    expect(fact(enough.stdout, 'enough for')).toBe(`${fewest.monthsLeft} months`)
    const tooFew = await plan(...CARTS, '--nodes', String(nodes - 1))
    expect(tooFew.status).toBe(1)
    expect(tooFew.stderr).toContain(`it takes ${nodes} nodes`)
    expect(fact(tooFew.stdout, 'nodes')).toBe(String(nodes - 1))
  })

  it('knows what is usual for a use case, and says what it took', async () => {
    for (const [useCase, reported] of [
      ['carts', '--items'],
      ['sessions', '--expire-after 30min'],
      ['cache', '--expire-after 60min'],
    ] as const) {
      const { status, stdout, stderr } = await plan('--use-case', useCase)
      expect([useCase, status]).toEqual([useCase, 0])
      expect(stderr).toContain(`usual for ${useCase}: `)
      expect(stderr).toContain(reported)
      expect(Number(fact(stdout, 'nodes'))).toBeGreaterThan(0)
    }
  })

  it('says why something cannot be had', async () => {
    const twoZones = await plan('--zones', '2', '--lose-zones', '1')
    expect([twoZones.status, twoZones.stdout]).toEqual([1, ''])
    expect(twoZones.stderr).toContain('it takes 3 zones')
    const twoCopies = await plan(...CARTS, '--n', '2')
    expect(twoCopies.status).toBe(1)
    expect(twoCopies.stderr).toContain('Too few copies')
    expect((await plan('--items', '1000000M')).status).toBe(1)
    expect(JSON.parse((await plan('--zones', '2', '--lose-zones', '1', '--json')).stdout)).toMatchObject({ plan: null })
  })

  it('refuses what makes no sense, with status 2', async () => {
    for (const wrong of [
      ['--items', 'many'],
      ['--use-case', 'ledger'],
      ['--value-size', '17MiB'],
      ['--key-size', '2KiB'],
      ['--peak', '0.5'],
      ['--writes', '10', '--creates', '20'],
      ['--r', 'most'],
      ['--n', '16'],
      ['--nodes', '0'],
      ['carts'],
    ]) {
      const { status, stdout, stderr } = await plan(...wrong)
      expect([wrong, status, stdout]).toEqual([wrong, 2, ''])
      expect(stderr).not.toBe('')
    }
  })
})
