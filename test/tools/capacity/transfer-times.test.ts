// The planner's times for a backup and a restore, with costs that can be checked by hand.

import { expect, it } from 'vitest'
import { type CapacityQuery, planFor } from '../../../src/tools/capacity/plan.ts'
import { type BackupPlan, backupPlanOf, RESTORE_LIMITS } from '../../../src/tools/capacity/transfer-times.ts'
import { BATCHES_IN_FLIGHT, HELD_BYTES_MAX, READ_AHEAD_FACTOR } from '../../../src/tools/transfer/write-queue.ts'
import { runCli } from '../cli/fake-node.ts'
import { QUESTION } from './example.ts'

/** On the reference core, an item of 900 bytes takes 90 µs, during which the command works for 20. */
const COST = {
  command: { each: 20, perByte: 0 },
  elapsed: { each: 0, perByte: 0.1 },
}
const COSTS = { 'backup-siblings': COST, 'backup-atomic': COST, 'restore-siblings': COST, 'restore-atomic': COST }

function secondsOf(items: number, more: Partial<CapacityQuery> = {}): number[] {
  const query = { ...QUESTION, useCase: { ...QUESTION.useCase, items }, nodes: 3, ...more }
  const answer = planFor(query)
  if (answer.type !== 'plan') throw new Error(answer.type)
  const { backupSeconds, restoreSeconds } = backupPlanOf(answer.plan, query, COSTS)
  return [backupSeconds, restoreSeconds].map(Math.round)
}

it('follows the keys, their bytes and the core speed, until the network is the limit', () => {
  expect(secondsOf(0)).toEqual([0, 0])
  expect(secondsOf(10e6)).toEqual([900, 900])
  expect(secondsOf(10e6, { coreSpeed: 2 })).toEqual([450, 450])
  // 9 GB at half of 125 MB/s take 144 s.
  expect(secondsOf(10e6, { coreSpeed: 100 })).toEqual([144, 144])
})

it('lets more nodes shorten a restore only if several partitions fit in what it reads ahead', () => {
  expect(secondsOf(1e6, { nodes: 9 })).toEqual([90, 30])
  // Eight sets of replicas would be faster than the command.
  expect(secondsOf(1e6, { nodes: 24 })).toEqual([90, 20])
  expect(secondsOf(100e6, { nodes: 9 })).toEqual(secondsOf(100e6))
  expect(RESTORE_LIMITS).toEqual({
    records: 1024 * READ_AHEAD_FACTOR,
    bytes: HELD_BYTES_MAX,
    batches: BATCHES_IN_FLIGHT.max,
  })
})

it('prints the times, and those of atomic buckets only if the plan allows them', async () => {
  const words = 'plan-capacity --items 3M --value-size 1KB --reads 100 --writes 100'.split(' ')
  const { stdout } = await runCli(words)
  expect(stdout).toMatch(/^backup +about \d.+\nrestore +about \d/m)
  const { backup } = JSON.parse((await runCli([...words, '--values', 'disk', '--json'])).stdout) as {
    backup: BackupPlan
  }
  expect(backup.restoreSeconds).toBeGreaterThan(backup.backupSeconds)
  expect(backup.atomic).toBeNull()
})
