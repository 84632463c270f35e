// Faults of a machine that runs several members, which hit all of those members at once.

import { nodeNameOf } from '../../core/ring/hosts.ts'
import type { Host } from '../simulated-cluster.ts'
import { isMovingSince } from '../world.ts'
import type { FaultContext } from './fault-context.ts'
import { cut } from './network-faults.ts'
import { between } from './network-shapes.ts'

export function isolate(context: FaultContext, durationMs: number): Promise<void> {
  const inside = membersOfOne(context).map(({ name }) => name)
  const outside = context.world.cluster.hosts.map(({ name }) => name).filter((name) => !inside.includes(name))
  return cut(context, 'machine-isolation', () => between(inside, outside), durationMs)
}

/**
 * Cuts the power, and sometimes destroys the disk. That counts as one lost disk, because no two copies of a write may
 * be on one machine while there are at least N machines and the operator has changed no zone.
 */
export async function crash(context: FaultContext, durationMs: number): Promise<void> {
  const { world, random, losses, operator } = context
  const { plan } = world
  const members = membersOfOne(context)
  if (members.length === 0 || members.some((host) => operator.keepsDown(host))) return
  const areApart = !isMovingSince(world, 0) && plan.buckets.every(({ settings }) => settings.n <= (plan.machines ?? 0))
  const mayLose = areApart && plan.faults.includes('wipe') && members.every(({ name }) => losses.mayLose(name))
  const isDiskLost = mayLose && random.chance(0.7)
  context.note('machine-crash', `${members.map(({ name }) => name).join()}${isDiskLost ? ' with the disk' : ''}`)
  for (const host of members) {
    if (isDiskLost) losses.note(host.name)
    context.end(host, 'silent', true)
    if (isDiskLost) host.disk.wipe()
  }
  await Promise.all(members.map((host) => operator.backAfter(host, durationMs)))
}

function membersOfOne(context: FaultContext): readonly Host[] {
  const one = context.victim(({ name }) => nodeNameOf(name) !== name)
  return context.world.cluster.hosts.filter(({ name }) => one && nodeNameOf(name) === nodeNameOf(one.name))
}
