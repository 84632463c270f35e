// What would change the answer of `quorate plan-capacity`: the same question with one option otherwise, in the words of that option. Decides
// which are worth asking; those that change nothing are told too, since that is an answer as well.

import { type Plan, planFor, type CapacityQuery } from '../capacity/plan.ts'

export interface Alternative {
  /** As it would be typed. */
  readonly options: string
  /** The fewest nodes for it; null: it cannot be had. */
  readonly plan: Plan | null
}

export function alternativesTo(query: CapacityQuery): readonly Alternative[] {
  const { useCase, machine, safety, months } = query
  const changes: (readonly [string, Partial<CapacityQuery>])[] = []
  if (months > 0 && useCase.monthlyGrowth > 0) changes.push(['--months 0', { months: 0 }])
  if (safety.loseZones > 0) changes.push(['--lose-zones 0', { safety: { ...safety, loseZones: 0 } }])
  if (safety.loseNodes > 0) {
    const loseNodes = safety.loseNodes - 1
    changes.push([`--lose-nodes ${loseNodes}`, { safety: { ...safety, loseNodes } }])
  }
  const { memoryBytes } = machine
  for (const bytes of [memoryBytes / 2, memoryBytes * 2])
    changes.push([`--memory ${sizeOption(bytes)}`, { machine: { ...machine, memoryBytes: bytes } }])
  const networkBytesPerSecond = machine.networkBytesPerSecond * 10
  const gigabits = (networkBytesPerSecond * 8) / 1e9
  changes.push([`--network ${gigabits}Gbit`, { machine: { ...machine, networkBytesPerSecond } }])
  const valueBytes = Math.ceil(useCase.valueBytes / 2)
  changes.push([`--value-size ${valueBytes}`, { useCase: { ...useCase, valueBytes } }])
  const [reads, writes] = [useCase.readsPerSecond * 2, useCase.writesPerSecond * 2]
  if (useCase.lifetimeSeconds === null || useCase.items !== null)
    changes.push([
      `--writes ${writes} --reads ${reads}`,
      { useCase: { ...useCase, readsPerSecond: reads, writesPerSecond: writes } },
    ])
  else {
    const lifetimeSeconds = useCase.lifetimeSeconds * 2
    changes.push([`--expire-after ${lifetimeSeconds / 60}min`, { useCase: { ...useCase, lifetimeSeconds } }])
  }
  return changes.map(([options, otherwise]) => {
    const answer = planFor({ ...query, nodes: null, ...otherwise })
    return { options, plan: answer.type === 'plan' ? answer.plan : null }
  })
}

/** `15GiB`, `14500MiB`: as a node takes it. */
export function sizeOption(bytes: number): string {
  const mebibytes = Math.floor(bytes / 2 ** 20)
  return mebibytes % 1024 === 0 ? `${mebibytes / 1024}GiB` : `${mebibytes}MiB`
}
