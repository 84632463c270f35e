// `quorate plan-capacity` for a bucket with eviction and for a hot key.

import { describe, expect, it } from 'vitest'
import { MEASURED_ROWS } from '../../../src/tools/capacity/measured.ts'
import { runCli } from './fake-node.ts'

interface Printed {
  readonly plan: {
    readonly fleet: { readonly nodes: number; readonly copies: number }
    readonly load: { readonly cores: number; readonly diskBytes: number }
    readonly tightest: string
    readonly eviction: { readonly budgetBytes: number; readonly fitShare: number; readonly fitItems: number }
    readonly hotKey: { readonly replicaReadsPerSecond: Readonly<Record<string, number | null>> }
  }
  readonly loss: { readonly refillBytes: number; readonly expiredSeconds: number | null }
}

const run = (options: string) => runCli(['plan-capacity', ...options.split(' ')])
const printed = async (options: string) => JSON.parse((await run(`${options} --json`)).stdout) as Printed
const planOf = async (options: string) => (await printed(options)).plan
const GIB = 2 ** 30

describe('a plan with eviction', () => {
  it('needs no more nodes for more items, and says how many fit', async () => {
    const [few, many] = [await planOf('--eviction --items 100M'), await planOf('--eviction --items 1bn')]
    expect(many.fleet).toEqual(few.fleet)
    expect(few.eviction.fitShare).toBeLessThan(1)
    expect(many.eviction.fitShare).toBeCloseTo(few.eviction.fitShare / 10, 6)
    expect((await planOf('--items 100M --values memory')).fleet.nodes).toBeGreaterThan(few.fleet.nodes)
  })

  it('bounds memory, disk and rebuilds by the budget', async () => {
    // Each of three nodes has every item, at 32 + 1.1 × 1000 + 8 = 1140 bytes.
    const options =
      '--items 10M --key-size 0 --value-size 1000 --max-bytes 1GiB --nodes 3 --expire-after 1h --reads 100 --writes 100'
    const { plan, loss } = await printed(options)
    expect(plan.eviction).toMatchObject({ budgetBytes: GIB, fitItems: Math.floor(GIB / 1140) })
    expect(plan.load.diskBytes).toBeLessThan(3 * GIB)
    expect(loss.refillBytes).toBeLessThan(GIB)
    expect(loss.expiredSeconds).toBeNull()
    const { status, stdout } = await run(options)
    expect(status).toBe(0)
    expect(stdout).toContain('9 % of the items (941,878); the rest are evicted')
    expect(stdout).toContain('conflict=lww eviction=true maxBytes=1GiB')
  })

  it('limits the budget to the memory of the machine', async () => {
    expect((await planOf('--max-bytes 64GiB --memory 4GiB')).eviction.budgetBytes).toBeLessThan(3 * GIB)
  })

  it('finds the fewest nodes on which the required share fits', async () => {
    const options = '--items 100M --max-bytes 8GiB --fit 50%'
    const { fleet, eviction, tightest } = await planOf(options)
    expect([eviction.fitShare >= 0.5, tightest]).toEqual([true, 'memoryBytes'])
    const fewer = `${options} --nodes ${fleet.nodes - 1}`
    expect((await run(fewer)).status).toBe(1)
    expect((await planOf(fewer)).eviction.fitShare).toBeLessThan(0.5)
  })

  it('fits all items of a cache unless it is given a budget', async () => {
    expect((await planOf('--use-case cache --items 100M')).eviction.fitShare).toBe(1)
    expect((await run('--use-case cache')).stderr).toContain('--fit 100%')
    expect((await planOf('--use-case cache --items 100M --eviction')).eviction.fitShare).toBeLessThan(1)
    expect(await planOf('--use-case carts')).toMatchObject({ eviction: null, hotKey: null })
  })
})

describe('a plan with a hot key', () => {
  const READS = '--items 1000 --value-size 100 --reads 100k --writes 0 --peak 1 --lose-nodes 0 --n 3 --hot-reads 100%'

  it('reports what coalescing and the local cache leave for each replica', async () => {
    const strict = await planOf(`${READS} --nodes 12 --r 3`)
    expect(strict.hotKey.replicaReadsPerSecond).toEqual({ unshared: 100_000, coalesced: 12 * 500, cached: null })
    const cached = await planOf(`${READS} --nodes 12 --r 1 --local-cache 100ms`)
    expect(cached.hotKey.replicaReadsPerSecond['cached']).toBeCloseTo((12 * 10) / 3)
    expect(cached.load.cores).toBeLessThan((await planOf(`${READS} --nodes 12 --r 1`)).load.cores)
    expect((await run(`${READS} --r 1 --local-cache 100ms`)).stdout).toContain('localCacheMs=100')
  })

  it('shares no reads of a key that is read rarely', async () => {
    const { hotKey } = await planOf('--reads 1000 --peak 1 --hot-reads 10%')
    expect(hotKey.replicaReadsPerSecond).toMatchObject({ unshared: 100, coalesced: 100 })
  })

  it('recommends the fewest nodes that pass the check', async () => {
    // These reads take 2.5 cores, which is more than three nodes have.
    const reads = `${READS} --reads ${Math.round(2.5e6 / MEASURED_ROWS['hot-get'])}`
    const { nodes } = (await planOf(reads)).fleet
    expect((await run(`${reads} --nodes ${nodes}`)).status).toBe(0)
    expect((await run(`${reads} --nodes ${nodes - 1}`)).status).toBe(1)
  })

  it('does not spread the writes of one key over more nodes', async () => {
    const writes = '--items 1000 --value-size 100 --reads 0 --writes 1000 --peak 1 --hot-writes 100%'
    const [small, large] = [await planOf(`${writes} --nodes 3`), await planOf(`${writes} --nodes 30`)]
    expect(large.load.cores).toBe(small.load.cores)
    const { stdout } = await run(writes)
    expect(stdout).toContain('1,000 per second, all on the same 3 nodes')
    const tooMany = 2 * Number(/one key takes at most ([\d,]+)/.exec(stdout)?.[1]?.replaceAll(',', ''))
    const { status, stderr } = await run(`${writes} --writes ${tooMany}`)
    expect(status).toBe(1)
    expect(stderr).toContain(`${tooMany.toLocaleString('en')} writes per second all reach the same 3 replicas`)
    expect(stderr).toContain('Split the key')
  })
})

it.each([
  ['--fit 101%', '--fit'],
  ['--hot-reads 200', '--hot-reads'],
  ['--hot-writes 101%', '--hot-writes'],
  ['--max-bytes 1KB --value-size 2KB', '--max-bytes'],
  ['--hot-reads 50% --local-cache 100ms', '--r 1'],
  ['--hot-reads 50% --r 1 --local-cache 100', 'a unit'],
  ['--r 1 --local-cache 100ms', '--hot-reads'],
])('refuses %s', async (options, named) => {
  const { status, stderr } = await run(options)
  expect(status).toBe(2)
  expect(stderr).toContain(named)
})
