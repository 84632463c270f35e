// The what-if table of `quorate plan-capacity`: it reruns the query with one option changed at a time. Alternatives
// that give the same result are listed too, because it is useful to know that an option does not matter.

import { type CapacityPlan, planFor, type CapacityQuery } from '../../capacity/plan.ts'

export interface Alternative {
  /** The changed options, in command-line syntax. */
  readonly options: string
  /** The plan with the fewest nodes, or null if no plan meets the requirements. */
  readonly plan: CapacityPlan | null
}

export function alternativesTo(query: CapacityQuery): readonly Alternative[] {
  const { useCase, machine, safety, months, eviction, hotKey } = query
  const changes: (readonly [string, Partial<CapacityQuery>])[] = []
  if (months > 0 && useCase.monthlyGrowth > 0) changes.push(['--months 0', { months: 0 }])
  if (safety.loseZones > 0) changes.push(['--lose-zones 0', { safety: { ...safety, loseZones: 0 } }])
  if (safety.loseNodes > 0) {
    const loseNodes = safety.loseNodes - 1
    changes.push([`--lose-nodes ${loseNodes}`, { safety: { ...safety, loseNodes } }])
  }
  if (query.values) changes.push(['--values memory', { values: undefined }])
  if (eviction) {
    const fitShareMin = eviction.fitShareMin === 1 ? 0.5 : 1
    changes.push([`--fit ${fitShareMin * 100}%`, { eviction: { ...eviction, fitShareMin } }])
  }
  if (hotKey && hotKey.readShare > 0 && hotKey.localCacheMs === 0)
    changes.push([
      '--r 1 --local-cache 100ms',
      { safety: { ...safety, r: 1 }, hotKey: { ...hotKey, localCacheMs: 100 } },
    ])
  if (hotKey && hotKey.writeShare > 0) changes.push(['--hot-writes 0', { hotKey: { ...hotKey, writeShare: 0 } }])
  const { memoryBytes } = machine
  for (const bytes of [memoryBytes / 2, memoryBytes * 2])
    changes.push([`--memory ${sizeOption(bytes)}`, { machine: { ...machine, memoryBytes: bytes } }])
  const networkBytesPerSecond = machine.networkBytesPerSecond * 10
  const gigabits = (networkBytesPerSecond * 8) / 1e9
  changes.push([`--network ${gigabits}Gbit`, { machine: { ...machine, networkBytesPerSecond } }])
  const valueBytes = Math.ceil(useCase.valueBytes / 2)
  changes.push([`--value-size ${valueBytes}`, { useCase: { ...useCase, valueBytes } }])
  const reads = useCase.readsPerSecond * 2
  const writes = useCase.writesPerSecond * 2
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

/** Formats a size in the syntax of a node's settings, such as `15GiB` or `14500MiB`. */
export function sizeOption(bytes: number): string {
  const mebibytes = Math.floor(bytes / 2 ** 20)
  return mebibytes % 1024 === 0 ? `${mebibytes / 1024}GiB` : `${mebibytes}MiB`
}
