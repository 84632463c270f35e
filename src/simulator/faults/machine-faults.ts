// Faults of a machine that runs several members, which hit all of those members at once.

import { nodeNameOf } from '../../core/ring/hosts.ts'
import type { Host } from '../simulated-cluster.ts'
import { isMovingSince } from '../world.ts'
import type { FaultContext } from './fault-context.ts'
import type { NetworkFaultKinds } from './network-faults.ts'
import { between } from './network-shapes.ts'

export class MachineFaultKinds {
  readonly #context: FaultContext

  constructor(context: FaultContext) {
    this.#context = context
  }

  isolate(network: NetworkFaultKinds, durationMs: number): Promise<void> {
    const inside = this.#members().map(({ name }) => name)
    const outside = this.#context.world.cluster.hosts.map(({ name }) => name).filter((name) => !inside.includes(name))
    return network.cut('machine-isolation', () => between(inside, outside), durationMs)
  }

  /**
   * Cuts the power, and sometimes destroys the disk. That counts as one lost disk, because no two copies of a write may
   * be on one machine while there are at least N machines and the operator has changed no zone.
   */
  async crash(durationMs: number): Promise<void> {
    const { world, random, losses, operator } = this.#context
    const { plan } = world
    const members = this.#members()
    if (members.length === 0 || members.some((host) => operator.keepsDown(host))) return
    const areApart =
      !isMovingSince(world, 0) && plan.buckets.every(({ settings }) => settings.n <= (plan.machines ?? 0))
    const mayLose = areApart && plan.faults.includes('wipe') && members.every(({ name }) => losses.mayLose(name))
    const isDiskLost = mayLose && random.chance(0.7)
    this.#context.note(
      'machine-crash',
      `${members.map(({ name }) => name).join()}${isDiskLost ? ' with the disk' : ''}`,
    )
    for (const host of members) {
      if (isDiskLost) losses.note(host.name)
      this.#context.end(host, 'silent', true)
      if (isDiskLost) host.disk.wipe()
    }
    await Promise.all(members.map((host) => operator.backAfter(host, durationMs)))
  }

  #members(): readonly Host[] {
    const one = this.#context.victim(({ name }) => nodeNameOf(name) !== name)
    return this.#context.world.cluster.hosts.filter(({ name }) => one && nodeNameOf(name) === nodeNameOf(one.name))
  }
}
