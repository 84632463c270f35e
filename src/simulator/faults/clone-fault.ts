// Two nodes with one name: a copy of a member's disk is started on another machine, as after a snapshot was put back beside the machine that it
// was taken of. Nothing is promised where the others do not hear the member: who never knew him cannot know that his copy is one. Invariant:
// the copy ends with the fault, or when the member is in trouble.

import type { Host } from '../simulated-cluster.ts'
import type { FaultContext } from './fault-context.ts'
import { wait } from '../virtual-clock.ts'

const POLL_MS = 50
/** It waits itself until what it may have told in an earlier life has passed, and until its refusal has lasted. */
const TIMEOUT_MS = 10_000

export class CloneFaultKind {
  readonly #context: FaultContext

  constructor(context: FaultContext) {
    this.#context = context
  }

  async clone(): Promise<void> {
    const { world, time } = this.#context
    const { cluster, violations } = world
    const host = this.#context.victim()
    const startedAt = time.now
    // Where nobody heard the member its copy would be taken for it.
    if (!host || !this.#isHeardSince(host, startedAt)) return
    const { node } = host
    // A way that was just mended is clear, and has no link yet (seed 2004), or one that the other end has closed (seed 110501).
    const wasLinked = cluster.hosts.some((other) => hears(other, host) && hears(host, other))
    const clone = cluster.cloneOf(host)
    this.#context.note('clone', `${clone.name} runs as ${host.name}`)
    cluster.start(clone)
    const isHeard = (): boolean => this.#isHeardSince(host, startedAt)
    while (clone.fatal === null && !clone.serving && isHeard() && time.now - startedAt < TIMEOUT_MS)
      await wait(time, POLL_MS)
    if (wasLinked && isHeard() && clone.fatal === null) violations.add('G3', `${clone.name} runs beside ${host.name}`)
    if (host.node !== node && host.fatal?.includes('name-taken'))
      violations.add('G11', `${host.name} ended because of its twin: ${host.fatal}`)
    cluster.crash(clone, 'reset', false)
  }

  /** By all others, and nothing was wrong with anybody. */
  #isHeardSince(host: Host, since: number): boolean {
    const { world, stability } = this.#context
    return world.cluster.hosts.every(({ name }) => stability.isRouteClearSince(host.name, name, since))
  }
}

function hears({ node }: Host, other: Host): boolean {
  return node?.components?.links.reachable(other.name) === true
}
