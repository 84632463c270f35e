// Registers, proposals, the window of results and the table of promises.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { Promises } from '../../../../src/extensions/atomic/model/promises.ts'
import {
  adoptedOf,
  type Command,
  type Proposal,
  propose,
  type Proposing,
} from '../../../../src/extensions/atomic/model/proposal.ts'
import { decodeRegister, encodeRegister, type Register } from '../../../../src/extensions/atomic/model/register.ts'
import { RESULT_WINDOW_MS, RESULTS_MAX } from '../../../../src/extensions/atomic/model/result-window.ts'
import { GET } from '../../../../src/extensions/key-commands/model/steps.ts'
import { MalformedBytes } from '../../../../src/core/bytes.ts'
import { hash64, hexOf } from '../../../../src/core/hash64.ts'

const tokenOf = (id: number) => ({ id: hexOf(hash64(String(id))), fingerprint: '01020304' })
const add = (id: number | null, ageMs = 0): Command => ({
  steps: [{ ...GET, op: 'increment', by: 1n }],
  token: id === null ? null : tokenOf(id),
  ageMs,
})

/** Every register passes through its encoding. */
function next(base: Register | null, commands: readonly Command[], by: Partial<Proposing> = {}): Proposal {
  const proposal = propose(base, commands, { run: 1, ballot: 2 ** 50, nowMs: 0, monotonicMs: 0, ...by })
  return { ...proposal, register: decodeRegister(encodeRegister(proposal.register)) }
}

test('a retry gets the first result, in the same batch or a later one', () => {
  const first = next(null, [add(1), add(1), add(2)])
  expect(first.results).toMatchObject([[{ sum: 1n }], [{ sum: 1n, revision: 2 ** 50 + 1 }], [{ sum: 2n }]])
  const retry = next(first.register, [add(1, 10)], { run: 2 })
  expect(retry).toMatchObject({ isChange: false, results: [[{ sum: 1n, revision: 2 ** 50 + 1 }]] })
})

test('a failed condition stays failed for a delayed attempt', () => {
  const create: Command = { steps: [{ ...GET, op: 'put', condition: 'absent' }], token: tokenOf(7), ageMs: 0 }
  const remove: Command = { steps: [{ ...GET, op: 'delete' }], token: null, ageMs: 0 }
  const { results, register } = next(null, [add(null), create, remove, create])
  expect([results[1], results[3], register.value]).toMatchObject([[{ status: 'unmet' }], [{ status: 'unmet' }], null])
})

test('results age by one proposer’s monotonic time, and not by wall clocks or between proposers', () => {
  const { register } = next(null, [add(1)])
  const isRemembered = (by: Partial<Proposing>): boolean => !next(register, [add(1)], by).isChange
  expect(isRemembered({ monotonicMs: RESULT_WINDOW_MS - 1, nowMs: 1e12 })).toBe(true)
  expect(isRemembered({ monotonicMs: 1e9, run: 2 })).toBe(true)
  for (const monotonicMs of [RESULT_WINDOW_MS + 50, 16 * 2 ** 16, 1e9])
    expect(isRemembered({ monotonicMs })).toBe(false)
})

test('a retry that may have been pushed out of a full window is not applied', () => {
  const oldest = next(null, [add(0)])
  const others = Array.from({ length: RESULTS_MAX }, (_, i) => add(i + 1))
  const { register } = next(oldest.register, others, { monotonicMs: 1000 })
  const { results } = next(register, [add(0, 3000), add(1, 2000), add(9999, 500)], { monotonicMs: 3000 })
  expect(results).toMatchObject(['too-old', [{ sum: 2n }], [{ sum: BigInt(RESULTS_MAX + 2) }]])
})

test('a proposer finds its own proposal in the history, or learns that it cannot tell', () => {
  let { register } = next(null, [add(null)], { ballot: 10 })
  expect([adoptedOf(register, 1, [10, 12]), adoptedOf(register, 1, [11]), adoptedOf(register, 2, [10])]).toEqual([
    10,
    null,
    null,
  ])
  const found = [2, 3, 4, 5].map((run) => {
    register = next(register, [add(null)], { run, ballot: 20 + run }).register
    return adoptedOf(register, 1, [10])
  })
  expect(found).toEqual([10, 10, 10, 'unknown'])
})

test('any bytes decode to a register or throw MalformedBytes', async () => {
  const valid = encodeRegister(next(null, [add(1)]).register)
  await fc.assert(
    fc.property(fc.nat(valid.length - 1), fc.nat(255), fc.nat(valid.length), (at, byte, length) => {
      try {
        const register = decodeRegister(valid.with(at, byte).subarray(0, length))
        return propose(register, [add(1)], { run: 1, ballot: 1, nowMs: 0, monotonicMs: 0 }).results.length === 1
      } catch (error) {
        return error instanceof MalformedBytes
      }
    }),
  )
})

test('the table of promises stays small and forgets none', () => {
  const promises = new Promises(0, 4)
  for (let ballot = 1; ballot <= 100; ballot++) promises.promise(`key-${ballot}`, ballot)
  expect(promises.size).toBeLessThanOrEqual(8)
  for (let ballot = 1; ballot <= 100; ballot++) expect(promises.of(`key-${ballot}`)).toBeGreaterThanOrEqual(ballot)
})
