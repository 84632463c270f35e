// The simulated operator, which restarts hosts after faults and at the end of a run. Where necessary it gives a host an
// empty disk or a larger quota. A host that a fault keeps down is not restarted until the fault releases it.

import { NO_NETWORK_FAULTS } from '../machines/network.ts'
import type { Host } from '../simulated-cluster.ts'
import { NO_DISK_FAULTS } from '../machines/simulated-disk.ts'
import { wait } from '../machines/virtual-clock.ts'
import { RESTART_OF_FULL_MEMBER, tally, type World } from '../world.ts'

const BYTES_ENOUGH = 1 << 26

export class Operator {
  readonly #world: World
  /** Hosts that a fault keeps down. */
  readonly #held = new Set<string>()

  constructor(world: World) {
    this.#world = world
  }

  keepsDown(host: Host): boolean {
    return this.#held.has(host.name)
  }

  get keepsAnyDown(): boolean {
    return this.#held.size > 0
  }

  keepDown(host: Host): void {
    this.#held.add(host.name)
  }

  async backAfter(host: Host, durationMs: number): Promise<void> {
    this.keepDown(host)
    await wait(this.#world.cluster.time, durationMs)
    this.#held.delete(host.name)
    this.bringBack(host)
  }

  bringBack(host: Host): void {
    // The host may have left the cluster or been destroyed during the fault.
    if (host.process?.alive || this.keepsDown(host) || !this.#world.cluster.hosts.includes(host)) return
    // A disk that was replaced, or restored from an old backup, can never serve again, so the node gets an empty one.
    if (host.exclusion === 'replaced' || host.exclusion === 'outdated' || host.exclusion === 'undone') host.disk.wipe()
    this.#world.cluster.start(host)
  }

  /** A node that has reached its storage quota accepts few hints, so the operator restarts it with a larger quota. */
  enlarge(host: Host): void {
    const storage = host.node?.components?.storage
    if (!host.serving || !storage?.space.isFull || storage.status.stats.bytes > BYTES_ENOUGH || this.#world.plan.memory)
      return
    this.#world.trace(`enlarge ${host.name}`)
    tally(this.#world.operations, RESTART_OF_FULL_MEMBER)
    this.#world.cluster.crash(host, 'reset', false)
    this.#world.cluster.start(host)
  }

  /** Ends all faults, so that convergence can be checked. */
  clearAllFaults(): void {
    const { cluster } = this.#world
    cluster.network.faults = NO_NETWORK_FAULTS
    cluster.network.healAll()
    for (const host of cluster.hosts) {
      host.disk.faults = NO_DISK_FAULTS
      host.disk.beforeOperation = null
      this.bringBack(host)
    }
    cluster.limits = { ...cluster.limits, bytesMax: BYTES_ENOUGH }
  }
}
