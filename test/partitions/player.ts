// Carries out the steps of a schedule, and keeps the model in step with the cluster.

import assert from 'node:assert'
import type { Machines } from './cluster.ts'
import { Model } from './model.ts'
import type { Fault, Request, Step } from './schedule.ts'

const POLL_MS = 50
const WAIT_MS_MAX = 60_000
/** Less than a round trip, so that the next step finds a request in flight. */
const OVERLAP_MS = 0.2

export class Player {
  readonly model: Model
  readonly #machines: Machines

  constructor(machines: Machines, nodes: number) {
    this.#machines = machines
    this.model = new Model(nodes)
  }

  async play(steps: readonly Step[], send: (request: Request) => Promise<void>): Promise<void> {
    const responses: Promise<void>[] = []
    for (const step of steps) {
      if (step.do === 'wait') await this.#machines.sleep(step.milliseconds)
      else if ('client' in step) {
        const response = send(step)
        responses.push(response)
        await (step.overlaps ? Promise.race([response, this.#machines.sleep(OVERLAP_MS)]) : response)
      } else {
        await this.inject(step)
        if (!step.overlaps) await this.#untilNoticed()
      }
    }
    await Promise.all(responses)
  }

  inject(fault: Fault): Promise<void> {
    this.model.apply(fault)
    if (fault.do === 'kill' || fault.do === 'power-cut') return this.#machines.crash(fault.node, fault.do)
    return fault.do === 'restart' ? this.#machines.restart(fault.node) : this.#machines.setLinks(this.model)
  }

  /** Ends all faults. */
  async heal(): Promise<void> {
    await this.inject({ do: 'heal' })
    await Promise.all(this.model.down.map((node) => this.inject({ do: 'restart', node })))
    await this.#untilNoticed()
  }

  /** Waits until `obstacle` finds none, or fails with the last one. */
  async until(obstacle: () => Promise<string | null>): Promise<void> {
    for (let waitedMs = 0; ; waitedMs += POLL_MS) {
      const found = await obstacle()
      if (found === null) return
      assert(waitedMs < WAIT_MS_MAX, `after ${WAIT_MS_MAX / 1000} s, ${found}`)
      await this.#machines.sleep(POLL_MS)
    }
  }

  #untilNoticed(): Promise<void> {
    return this.until(async () => {
      for (const node of this.model.running) {
        const reached = (await this.#machines.reachedBy(node)).toSorted().join()
        const expected = this.model.sideOf(node).join()
        if (reached !== expected) return `${node} reaches ${reached} instead of ${expected}`
      }
      return null
    })
  }
}
