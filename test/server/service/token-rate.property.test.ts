// The decisions of a token's rate, for random mixes of calls on a fake clock.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { type RatedCall, TokenRate } from '../../../src/server/service/token-rate.ts'

const RATE = 1000
const STEP_MS = 50
const STEP_COST = (RATE * STEP_MS) / 1000
const SMALL: RatedCall = { kind: 'keys' }
const PAGE: RatedCall = { kind: 'page' }
const SCRIPT: RatedCall = { kind: 'keys', scripts: 1 }
const OPTIONS = { numRuns: 40 }

function world() {
  let nowMs = 0
  let timers: { atMs: number; callback: () => void }[] = []
  const after = (ms: number, callback: () => void): void => void timers.push({ atMs: nowMs + ms, callback })
  const rate = new TokenRate(RATE, { monotonic: () => nowMs, after, nextIteration: (callback) => after(0, callback) })
  const spent = { total: 0 }
  return {
    rate,
    spent,
    step: (): void => {
      nowMs += STEP_MS
      const due = timers.filter(({ atMs }) => atMs <= nowMs)
      timers = timers.filter(({ atMs }) => atMs > nowMs)
      for (const { callback } of due) callback()
    },
    /** Whether the call starts at once. It is then charged after `ms`. */
    run: (call: RatedCall, cost: number, ms = 0, isOutsize = false): boolean => {
      const pass = rate.tryEnter(call)
      if (pass === null) return false
      const end = (): void => {
        spent.total += cost
        rate.charge(cost, pass, isOutsize, true)
        pass.end()
      }
      if (ms === 0) end()
      else after(ms, end)
      return true
    },
  }
}

const ms = fc.constantFrom(0, 50, 200)
const largeCall = fc.record({
  call: fc.constantFrom<RatedCall>(PAGE, { kind: 'keys', bytes: 70_000 }, { kind: 'keys', keys: 1000 }),
  cost: fc.integer({ min: 1, max: 3000 }),
  ms,
  isOutsize: fc.constant(false),
})
const smallCall = fc.integer({ min: 1, max: 100 }).chain((keys) =>
  fc.record({
    call: fc.constant<RatedCall>({ kind: 'keys', keys }),
    cost: fc.constantFrom(keys, 3 * keys),
    ms,
    isOutsize: fc.constant(false),
  }),
)
const largeValue = fc.record({
  call: fc.constant(SMALL),
  cost: fc.constant(256),
  ms: fc.constant(0),
  isOutsize: fc.constant(true),
})

test('over a minute a token gets about its rate, however it mixes its calls', async () => {
  const phase = fc.array(fc.oneof(largeCall, smallCall, largeValue), { minLength: 1, maxLength: 6 })
  await fc.assert(
    fc.property(fc.array(phase, { minLength: 1, maxLength: 6 }), (phases) => {
      const { run, step, spent } = world()
      const steps = 60_000 / STEP_MS
      for (let at = 0; at < steps; at++, step())
        for (const one of phases[Math.floor((at * phases.length) / steps)] ?? [])
          run(one.call, one.cost, one.ms, one.isOutsize)
      // Each balance starts with a second's worth, and the last calls of each kind may leave a debt.
      expect(spent.total).toBeLessThanOrEqual(1.1 * 60 * RATE + 2 * RATE + 2 * 3000)
    }),
    OPTIONS,
  )
})

test('small calls within the rate never wait, whatever large calls cost', async () => {
  const costs = fc.array(fc.integer({ min: 1, max: STEP_COST }), { minLength: 1 })
  await fc.assert(
    fc.property(costs, fc.array(largeCall, { minLength: 1 }), ms, (small, large, smallMs) => {
      const { run, step } = world()
      for (let at = 0; at < 400; at++, step()) {
        for (const one of large) run(one.call, 100 * one.cost, one.ms)
        const cost = small[at % small.length] ?? 1
        expect(run({ kind: 'keys', keys: cost }, cost, smallMs)).toBe(true)
      }
    }),
    OPTIONS,
  )
})

test('beside small calls of up to the full rate, a large call passes at about the time that it was told', async () => {
  const pace = fc.oneof(fc.constant(STEP_COST), fc.integer({ min: 0, max: STEP_COST }))
  await fc.assert(
    fc.property(pace, fc.integer({ min: 2 * RATE, max: 10 * RATE }), (smallCost, pageCost) => {
      const { rate, run, step } = world()
      const goOn = (forMs: number): void => {
        for (let at = 0; at < forMs; at += STEP_MS) {
          step()
          run(SMALL, smallCost)
        }
      }
      goOn(15_000)
      expect(run(PAGE, pageCost)).toBe(true)
      const toldMs = rate.debtMsOf(PAGE)
      goOn(0.8 * toldMs)
      expect(run(PAGE, 1)).toBe(false)
      goOn(0.2 * toldMs + STEP_MS)
      expect(run(PAGE, 1)).toBe(true)
    }),
    OPTIONS,
  )
})

test('slow scripts start two at a time until they are paid for, and quick ones soon start together', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: RATE, max: 100 * RATE }), (slowCost) => {
      const { rate, step } = world()
      const start = () => Array.from({ length: 100 }, () => rate.tryEnter(SCRIPT)).filter((pass) => pass !== null)
      const runAll = (cost: number): number => {
        const passes = start()
        for (const pass of passes) rate.chargeScript(cost, pass)
        for (const pass of passes) pass.end()
        while (rate.debtMsOf(PAGE) + rate.debtMsOf(SMALL) > 0) step()
        for (let at = 0; at < 1000; at += STEP_MS) step()
        return passes.length
      }
      expect([runAll(slowCost), runAll(slowCost)]).toEqual([2, 2])
      expect([runAll(3), runAll(3), runAll(3)]).toEqual([2, 8, 100])
    }),
    { numRuns: 5 },
  )
})

test('one script that runs, however slow the last one was, makes no other call wait', () => {
  const { rate } = world()
  rate.chargeScript(10 * RATE)
  expect(rate.tryEnter(SCRIPT)).not.toBeNull()
  expect(rate.tryEnter(SMALL)).not.toBeNull()
})
