// The programs that simulated nodes run in place of Lua scripts: a limiter, the release and the renewal of a lock, and a
// write that is deleted again. Each replies with its answer for the linearizability checker, as JSON.

import type { Interpreter, Programs } from '../../extensions/key-commands/serial-batch.ts'
import { applyStep, GET, type Step } from '../../extensions/key-commands/model/steps.ts'
import { type Clock, sleep } from '../../support/ports/clock.ts'
import type { SeededRandom } from '../machines/seeded-random.ts'
import { answerOfStep, contentOf, valueOf } from './values.ts'

export interface Program {
  readonly name: 'limit' | 'release' | 'renew' | 'put-and-delete'
  /** The limit, or the value that the lock must have. */
  readonly operand: number
  readonly amount: number
  readonly ttlMs: number | null
}

export class SimulatedPrograms implements Programs {
  readonly #clock: Clock
  readonly #random: SeededRandom
  #last: Promise<void> = Promise.resolve()

  constructor(clock: Clock, random: SeededRandom) {
    this.#clock = clock
    this.#random = random
  }

  answer(): null {
    return null
  }

  prepare(): Promise<void> | null {
    return this.#delay(0.05)
  }

  schedule(task: (interpret: Interpreter) => void): Promise<void> {
    return (this.#last = this.#last.then(async () => {
      await this.#delay(0.3)
      // The real scheduler calls an interrupted task again, so do that sometimes.
      if (this.#random.chance(0.1)) task(interpret)
      task(interpret)
    }))
  }

  /** Long enough for other writes to come between a read and its commit, and for the shortest timeout to pass. */
  #delay(chance: number): Promise<void> | null {
    return this.#random.chance(chance) ? sleep(this.#clock, this.#random.exponential(10)) : null
  }
}

const interpret: Interpreter = (bytes, cell, nowMs) => {
  const { name, operand, amount, ttlMs } = JSON.parse(Buffer.from(bytes).toString()) as Program
  const value = cell.value && valueOf(cell.value.content)
  const existed = value !== null
  const isMet = name === 'put-and-delete' || (name === 'limit' ? (value ?? 0) < operand : value === operand)
  const op = name === 'limit' ? 'increment' : name === 'renew' ? 'touch' : 'delete'
  const step: Step = isMet ? { ...GET, op, by: BigInt(amount), ttlMs } : GET
  const put: Step = { ...GET, op: 'put', content: contentOf(amount) }
  const applied = applyStep(name === 'put-and-delete' ? applyStep(cell, put, nowMs).cell : cell, step, nowMs)
  const answer = { ...answerOfStep(step, applied.result), isMet, existed }
  return { cell: applied.cell, reply: Buffer.from(JSON.stringify(answer)) }
}
