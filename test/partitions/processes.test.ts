// Plays one schedule of each property against five real processes, and judges it with the same check as in the simulator.

import * as fc from 'fast-check'
import { afterAll, expect, test } from 'vitest'
import type { TestCluster } from '../../src/tools/testing/index.ts'
import { writesOnBothSides } from './model.ts'
import { PROPERTIES, type Property } from './properties.ts'
import { RealCluster, startProcesses } from './real.ts'
import { formatSchedule, type Schedule } from './schedule.ts'
import { simulate } from './simulated.ts'
import { Trial } from './trial.ts'

let processes: TestCluster | undefined
afterAll(() => processes?.stop())

/** The first of the property's schedules that real processes can play, and that gives its check several cases. */
async function scheduleFor(property: Property, cluster: TestCluster): Promise<Schedule> {
  for (const schedule of await fc.sample(property.schedules, { numRuns: 500 })) {
    if (!RealCluster.canPlay(schedule, cluster) || !writesOnBothSides(schedule)) continue
    if ((await simulate(property, schedule)).judged >= 4) return schedule
  }
  throw new Error(`no schedule of ${property.name} suits real processes`)
}

for (const property of PROPERTIES) {
  const { name, statement, check, expectsCounterexample } = property
  if (!check || expectsCounterexample) continue

  test(`${name}: ${statement}`, async () => {
    processes ??= await startProcesses(5)
    const schedule = await scheduleFor(property, processes)
    const log: string[] = []
    try {
      const trial = new Trial(schedule, await RealCluster.prepare(processes, name, schedule), (line) => log.push(line))
      await trial.play()
      await check(trial)
      expect(trial.judged).toBeGreaterThan(0)
      await trial.heal()
    } catch (cause) {
      // The next test must not inherit the faults.
      await processes.stop()
      processes = undefined
      throw new Error(`this schedule failed:\n${formatSchedule(schedule)}\n\n${log.join('\n')}`, { cause })
    }
  })
}
