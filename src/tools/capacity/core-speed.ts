// Scales the measured CPU costs from the reference core to one that is `speed` times as fast.

import type { Cost, CostModel, RequestCost } from './measured.ts'

export const CORE_SPEED = { min: 0.01, max: 100 }

export function atCoreSpeed(costs: CostModel, speed: number): CostModel {
  const scaled = ({ each, perByte }: Cost): Cost => ({ each: each / speed, perByte: perByte / speed })
  const scaledRequest = ({ once, copy }: RequestCost): RequestCost => ({ once: scaled(once), copy: scaled(copy) })
  return {
    ...costs,
    writeCpu: scaledRequest(costs.writeCpu),
    readCpu: scaledRequest(costs.readCpu),
    restart: scaled(costs.restart),
    rebuild: scaled(costs.rebuild),
  }
}
