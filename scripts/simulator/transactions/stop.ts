// Pauses or kills a process at a moment that an ambush has chosen.

import { sleep } from '../../../src/support/ports/clock.ts'
import type { Operator } from '../../../src/simulator/faults/operator.ts'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { pauseOf } from '../../../src/simulator/evidence/stability.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'
import { tally, type World } from '../../../src/simulator/world.ts'

export interface Target {
  readonly host: Host
  /** The report counts the faults `<role>-paused` and `<role>-killed`. */
  readonly role: string
  /** For the trace. */
  readonly moment: string
}

const MEAN_DURATION_MS = 200

/** Resolves when the process runs again, and so never after a kill. */
export async function stop(world: World, operator: Operator, random: SeededRandom, target: Target): Promise<void> {
  const { cluster, plan, stability, faults, trace } = world
  const { host, role, moment } = target
  const { process } = host
  if (process === null) return
  const durationMs = random.exponential(MEAN_DURATION_MS)
  const isKill = !plan.memory && random.chance(0.5)
  await sleep(process.clock, 0)
  if (operator.keepsDown(host)) return
  const kind = `${role}-${isKill ? 'killed' : 'paused'}`
  tally(faults, kind)
  trace(`fault ${kind} ${host.name} ${moment}`)
  if (isKill) {
    cluster.crash(host, random.pick(['reset', 'silent'] as const), true)
    void operator.backAfter(host, durationMs)
  } else {
    stability.begin(host.name)
    process.pause(durationMs)
    void wait(cluster.time, durationMs + 50).then(() => {
      stability.disturb(pauseOf(host.name))
      stability.end(host.name)
    })
  }
  await sleep(process.clock, 0)
}
