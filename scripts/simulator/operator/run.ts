// Runs one seed with a careless operator. A supervisor or an autoscaler may act first. Then the operator gives random
// commands while faults come and go, and at the end starts every host that still has its disk.

import { type RunOptions, runSeed, type SeedResult } from '../../../src/simulator/run.ts'
import { CarelessOperator } from './commands.ts'
import { OperatorDesk } from './desk.ts'
import { operatorPlanOf } from './plan.ts'
import { autoscale, superviseOldCopy } from './supervisors.ts'

const COMMANDS = 12
/** No seed should come near this. */
const END_MS = 600_000

export async function runOperatorSeed(seed: number, options: RunOptions = {}): Promise<SeedResult> {
  let desk: OperatorDesk | undefined
  const result = await runSeed(seed, {
    ...options,
    plan: operatorPlanOf(seed),
    work: (stage) => {
      desk = new OperatorDesk(stage)
      return stage.world.cluster.time.runToCompletion(operate(desk), END_MS)
    },
    afterwards: async () => desk?.ledger.finish(),
  })
  return { ...result, operationCount: desk?.requestCount ?? 0 }
}

async function operate(desk: OperatorDesk): Promise<void> {
  const { random, stage, world } = desk
  world.membersMove.now++
  if (random.chance(0.25)) await superviseOldCopy(desk)
  if (random.chance(0.25)) await autoscale(desk)
  const operator = new CarelessOperator(desk)
  let given = 0
  const giveCommands = async (): Promise<void> => {
    for (; given < COMMANDS; given++) await operator.giveCommand()
  }
  await Promise.all([giveCommands(), stage.faults.run(() => given === COMMANDS)])
  await operator.tidyUp()
  world.membersMove.now--
  world.membersMove.at = world.cluster.time.now
}
