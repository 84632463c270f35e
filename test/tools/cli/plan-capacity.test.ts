// `quorate plan-capacity`: its report, its JSON, its explanations and its exit statuses.

import { describe, expect, it } from 'vitest'
import type { Span } from '../../../src/tools/capacity/loss.ts'
import type { CapacityPlan } from '../../../src/tools/capacity/plan.ts'
import { runCli } from './fake-node.ts'

const CARTS = '--items 3M --value-size 8KB --writes 2000 --reads 10000 --growth 5%'.split(' ')
const plan = (...more: string[]) => runCli(['plan-capacity', ...more])

interface Printed {
  readonly plan: CapacityPlan
  readonly alternatives: readonly unknown[]
  readonly loss: { readonly refillSeconds: Span }
}

/** Returns the value on the line that starts with `name`. */
function fact(printed: string, name: string): string {
  const line = printed.split('\n').find((candidate) => candidate.startsWith(`${name}  `))
  return line?.slice(name.length).trim() ?? ''
}

describe('quorate plan-capacity', () => {
  it('reports the number of nodes and copies', async () => {
    const { status, stdout, stderr } = await plan(...CARTS, '--lose-nodes', '2', '--lose-zones', '1')
    expect([status, stderr]).toEqual([0, ''])
    expect(fact(stdout, 'nodes')).toMatch(/^\d+, \d+ in each of 3 zones$/)
    expect(fact(stdout, 'copies')).toBe('5 of each item; 3 acknowledge a write, 3 answer a read')
    // Twelve months of 5% growth: 3M × 1.05^12.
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

  it('reports the best and worst rebuild time, and data loss with a single copy', async () => {
    const { stdout } = await plan(...CARTS)
    expect(fact(stdout, 'back empty, or replaced')).toMatch(/^rebuilds .+ in \S+ \w+, or up to \S+ \w+ under load$/)
    expect(fact(stdout, 'until then')).toBe('no other node may be lost')
    const single = await plan(...CARTS, '--lose-nodes', '0', '--nodes', '9')
    expect(fact(single.stdout, 'back empty, or removed')).toBe('its data is lost')
  })

  it('reports whether a given number of nodes suffices, also in its exit status', async () => {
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

  it('plans memory for the keys and disk for the values of data that is larger than memory', async () => {
    const terabyte = '--items 250M --key-size 11 --value-size 4KiB --reads 200 --writes 50'.split(' ')
    const planned = async (...more: string[]) => {
      return (JSON.parse((await plan(...terabyte, ...more, '--json')).stdout) as Printed).plan
    }
    const [auto, disk, memory] = await Promise.all(['auto', 'disk', 'memory'].map((one) => planned('--values', one)))
    expect(await planned()).toEqual(auto)
    expect([auto!.fleet.nodes, memory!.diskValues]).toEqual([5, null])
    expect(memory!.fleet.nodes).toBeGreaterThan(200)
    const keys = disk!.diskValues!.bytes / 4096
    expect(disk!.diskValues!.share).toBe(1)
    expect(auto!.diskValues!.share).toBeLessThan(1)
    expect(disk!.load.memoryBytes / keys).toBeCloseTo(70, -1)
    expect(disk!.load.diskBytes / disk!.diskValues!.bytes).toBeCloseTo(1.55, 1)
    expect(await planned('--disk', '200GiB')).toMatchObject({ tightest: 'diskBytes', fits: true })
    expect((await plan(...terabyte, '--values', 'disk')).stdout).toContain('w=quorum values=disk')
  })

  it.each(['', '--items 300M --value-size 63', '--items 30M --durability memory', '--items 30M --fit 100%'])(
    'keeps values in memory if they fit or cannot move: %s',
    async (options) => {
      const planned = async (values: string): Promise<CapacityPlan> =>
        (
          JSON.parse(
            (await plan(...options.split(' ').filter(Boolean), '--values', values, '--json')).stdout,
          ) as Printed
        ).plan
      expect(await planned('auto')).toEqual({ ...(await planned('memory')), diskValues: null })
    },
  )

  it('applies the defaults of a use case, and prints them', async () => {
    for (const [useCase, reported] of [
      ['carts', '--items'],
      ['sessions', '--expire-after 30min'],
      ['cache', '--expire-after 60min'],
    ] as const) {
      const { status, stdout, stderr } = await plan('--use-case', useCase)
      expect([useCase, status]).toEqual([useCase, 0])
      expect(stderr).toContain(`Defaults for ${useCase}: `)
      expect(stderr).toContain(reported)
      expect(Number(fact(stdout, 'nodes'))).toBeGreaterThan(0)
    }
  })

  it('explains why the requirements cannot be met', async () => {
    const twoZones = await plan('--zones', '2', '--lose-zones', '1')
    expect([twoZones.status, twoZones.stdout]).toEqual([1, ''])
    expect(twoZones.stderr).toContain('it takes 3 zones')
    const twoCopies = await plan(...CARTS, '--n', '2')
    expect(twoCopies.status).toBe(1)
    expect(twoCopies.stderr).toContain('Too few copies')
    expect((await plan('--items', '1000000M')).status).toBe(1)
    expect(JSON.parse((await plan('--zones', '2', '--lose-zones', '1', '--json')).stdout)).toMatchObject({ plan: null })
  })

  it('refuses invalid options with status 2', async () => {
    for (const wrong of [
      ['--items', 'many'],
      ['--use-case', 'ledger'],
      ['--value-size', '17MiB'],
      ['--key-size', '2KiB'],
      ['--peak', '0.5'],
      ['--writes', '10', '--creates', '20'],
      ['--r', 'most'],
      ['--values', 'disk', '--use-case', 'cache'],
      ['--values', 'ssd'],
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

it('scales the CPU time of requests, disk reads and restarts by --core-speed, and no other resource', async () => {
  const words = 'plan-capacity --nodes 9 --values disk --json --core-speed'.split(' ')
  const planAt = async (speed: string) =>
    JSON.parse((await runCli([...words, speed])).stdout) as {
      plan: { load: { cores: number } }
      loss: { restartSeconds: number }
    }
  const reference = await planAt('1')
  const fast = await planAt('2')
  expect(fast.plan.load).toEqual({ ...reference.plan.load, cores: reference.plan.load.cores / 2 })
  expect(fast.loss.restartSeconds).toBe(reference.loss.restartSeconds / 2)
  for (const speed of ['0', '-1', '101', 'fast']) expect((await runCli([...words, speed])).status).toBe(2)
})
