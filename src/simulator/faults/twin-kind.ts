// Two nodes with one name: a copy of a member's disk is started on another machine, as after a snapshot was put back beside the machine that it
// was taken of. Nothing is promised where the others do not hear the member: who never knew him cannot know that his copy is one. Invariant:
// the copy ends with the fault, or when the member is in trouble.

import type { Host } from '../simulated-cluster.ts'
import type { Means } from './means.ts'
import { wait } from '../virtual-clock.ts'

const LOOK_MS = 50
/** It waits itself until what it may have told in an earlier life has passed, and until its refusal has lasted. */
const PATIENCE_MS = 10_000

export class TwinKind {
  readonly #means: Means

  constructor(means: Means) {
    this.#means = means
  }

  async twin(): Promise<void> {
    const { world, time } = this.#means
    const { cluster, violations } = world
    const host = this.#means.victim()
    const startedAt = time.now
    // Where nobody heard the member its copy would be taken for it.
    if (!host || !this.#isHeardSince(host, startedAt)) return
    const { node } = host
    // A way that was just mended is clear, and has no link yet (seed 2004), or one that the other end has closed (seed 110501).
    const wasLinked = cluster.hosts.some((other) => hears(other, host) && hears(host, other))
    const twin = cluster.twinOf(host)
    this.#means.note('twin', `${twin.name} runs as ${host.name}`)
    cluster.start(twin)
    const isHeard = (): boolean => this.#isHeardSince(host, startedAt)
    while (twin.fatal === null && !twin.serving && isHeard() && time.now - startedAt < PATIENCE_MS)
      await wait(time, LOOK_MS)
    if (wasLinked && isHeard() && twin.fatal === null) violations.add('G3', `${twin.name} runs beside ${host.name}`)
    if (host.node !== node && host.fatal?.includes('name-taken'))
      violations.add('G11', `${host.name} ended because of its twin: ${host.fatal}`)
    cluster.crash(twin, 'reset', false)
  }

  /** By all others, and nothing was wrong with anybody. */
  #isHeardSince(host: Host, since: number): boolean {
    const { world, stability } = this.#means
    return world.cluster.hosts.every(({ name }) => stability.isWayClearSince(host.name, name, since))
  }
}

function hears({ node }: Host, other: Host): boolean {
  return node?.rooms?.links.reachable(other.name) === true
}
