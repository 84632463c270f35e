// The window and the memory of the meter of callers.

import { expect, test } from 'vitest'
import { CallerMeter, CALLERS_PER_PERIOD_MAX } from '../../../src/support/telemetry/callers.ts'

function setUp() {
  const clock = { ms: 1_000_000 }
  const meter = new CallerMeter(() => clock.ms)
  const count = (tokenName: string, bucket: string, cost: number) => {
    const load = meter.loadOf(tokenName, '10.0.0.1', bucket)
    load.operations++
    load.cost += cost
  }
  return { clock, meter, count }
}

test('a steady caller has its true rate, and is forgotten a minute after it has stopped', () => {
  const { clock, meter, count } = setUp()
  for (let second = 1; second <= 200; second++) {
    for (let n = 0; n < 5; n++) count('app', 'carts', 2)
    clock.ms += 1000
    expect(meter.heaviest(5)).toMatchObject([{ tokenName: 'app', bucket: 'carts', operations: 5, cost: 10 }])
  }
  clock.ms += 60_000
  expect(meter.heaviest(5)).toEqual([])
})

test('among 10,000 tokens and 10,000 buckets it keeps a bounded number, and the heavy caller exactly', () => {
  const { clock, meter, count } = setUp()
  for (let n = 0; n < 120_000; n++) {
    count(`token-${n % 10_000}`, `bucket-${(n * 7 + Math.floor(n / 10_000)) % 10_000}`, 1)
    if (n % 100 === 0) count('heavy', 'logs', 3)
    clock.ms++
  }
  const kept = meter.heaviest(Infinity)
  expect(kept.length).toBeLessThanOrEqual(6 * CALLERS_PER_PERIOD_MAX)
  expect(kept[0]).toMatchObject({ tokenName: 'heavy', operations: 10, cost: 30 })
})
