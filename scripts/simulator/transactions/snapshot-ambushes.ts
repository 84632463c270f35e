// Ambushes on the hold and the resume of a snapshot. Members usually mark their state within a millisecond of each other,
// and hardly any bug can show in so short a time. Each try to take a snapshot therefore gets a fate that the network, a
// clock or a crash can give it too.

import { NOT_SENT } from '../../../src/dynamo/coordinator/replicas/replica-answers.ts'
import type { Replicas } from '../../../src/dynamo/coordinator/replicas/replicas.ts'
import { sleep } from '../../../src/support/ports/clock.ts'
import type { HoldRequest, ResumeRequest } from '../../../src/extensions/snapshots/model/messages.ts'
import type { Operator } from '../../../src/simulator/faults/operator.ts'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import type { SimulatedProcess } from '../../../src/simulator/machines/simulated-process.ts'
import { tally, type World } from '../../../src/simulator/world.ts'
import { stop } from './stop.ts'

/**
 * - `staggered-holds`: some members get the request to hold late, so clients work between the marks.
 * - `hasty-holders`: the same, and the holds of some members run out at once. Safety must not depend on that timer.
 * - `slow-resumes`: a resume may come after the hold has run out.
 * - `repeated-holds`: the request to hold comes again, also after the resume or the release.
 * - `stopped-snapshot`: the coordinator or a holder is paused or killed between the hold and the resume.
 */
const FATES = [
  null,
  null,
  null,
  'staggered-holds',
  'staggered-holds',
  'staggered-holds',
  'staggered-holds',
  'hasty-holders',
  'hasty-holders',
  'slow-resumes',
  'repeated-holds',
  'stopped-snapshot',
] as const
type Fate = (typeof FATES)[number]

/** What happens to the requests to hold of one try. The members that are not named hold at once. */
export interface HoldScript {
  readonly late: readonly Host[]
  readonly lateMs: number
  readonly lost: readonly Host[]
  readonly hasty: readonly Host[]
}

/** One request on its way to another member. */
interface Passing<Reply> {
  readonly host: Host
  readonly process: SimulatedProcess
  readonly member: string
  readonly request: HoldRequest | ResumeRequest
  readonly send: () => Promise<Reply>
}

/** A member resumes by itself after this time at the latest. */
const HOLD_MS_MAX = 250
/** A coordinator waits for a little longer than this. */
const STAGGER_MS_MAX = 180
const HASTY_HOLD_MS = 3
const DELAY_MS = HOLD_MS_MAX / 2
/** The share of the tries that do not reach the usual coordinator, so that several members coordinate at once. */
const STRAY_RATE = 0.5

export class SnapshotAmbushes {
  readonly #world: World
  readonly #operator: Operator
  readonly #random: SeededRandom
  /** By the nonce of the try. */
  readonly #fates = new Map<string, Fate>()
  readonly #scripts = new Map<string, HoldScript>()
  #nextScript: HoldScript | null = null
  #isOver = false

  constructor(world: World, operator: Operator) {
    this.#world = world
    this.#operator = operator
    this.#random = world.cluster.random.fork('snapshot ambushes')
    for (const host of world.cluster.serving) this.#attach(host)
    world.cluster.onServing.push((host) => this.#attach(host))
  }

  /** Ends the random ambushes, and forgets a script that no try has followed. */
  end(): void {
    this.#isOver = true
    this.#nextScript = null
  }

  /** Applies the script to the next try. */
  follow(script: HoldScript): void {
    this.#nextScript = script
  }

  #attach(host: Host): void {
    const { process } = host
    const components = host.node?.components
    if (!components || !process) return
    const { replicas } = components
    const request: Replicas['request'] = replicas.request.bind(replicas)
    replicas.request = (member, sent, options) => {
      const send = (): ReturnType<typeof request<typeof sent>> => request(member, sent, options)
      if (sent.type === 'snapshot-take' && this.#strays()) return Promise.resolve(NOT_SENT)
      if (sent.type !== 'snapshot-hold' && sent.type !== 'snapshot-resume') return send()
      return this.#pass({ host, process, member, request: sent, send })
    }
    const { holder } = components.snapshots
    const hold = holder.hold.bind(holder)
    holder.hold = (asked) => {
      const isHasty =
        this.#scriptOf(asked.nonce)?.hasty.includes(host) ??
        (this.#fateOf(asked.nonce) === 'hasty-holders' && this.#random.chance(0.4))
      return isHasty ? withShortHold(process, () => hold(asked)) : hold(asked)
    }
  }

  /** A script relies on the node that its client asks being the coordinator. */
  #strays(): boolean {
    return this.#nextScript !== null || (!this.#isOver && this.#random.chance(STRAY_RATE))
  }

  #scriptOf(nonce: string): HoldScript | undefined {
    if (this.#nextScript !== null) this.#scripts.set(nonce, this.#nextScript)
    this.#nextScript = null
    return this.#scripts.get(nonce)
  }

  #fateOf(nonce: string): Fate {
    if (this.#isOver) return null
    const known = this.#fates.get(nonce)
    if (known !== undefined) return known
    const fate = this.#random.pick(FATES)
    this.#fates.set(nonce, fate)
    if (fate !== null) {
      tally(this.#world.faults, fate)
      this.#world.trace(`fault ${fate} ${nonce}`)
    }
    return fate
  }

  async #pass<Reply>(passing: Passing<Reply>): Promise<Reply> {
    const random = this.#random
    const { process, member, request, send } = passing
    const fate = this.#fateOf(request.nonce)
    if (request.type === 'snapshot-resume') {
      if (fate === 'slow-resumes') await sleep(process.clock, random.exponential(DELAY_MS))
      return send()
    }
    const script = this.#scriptOf(request.nonce)
    if (script?.lost.some(({ name }) => name === member)) return new Promise(() => {})
    if (script?.late.some(({ name }) => name === member)) await sleep(process.clock, script.lateMs)
    const isStaggered = fate === 'staggered-holds' || fate === 'hasty-holders'
    if (isStaggered && random.chance(0.65)) await sleep(process.clock, random.next() * STAGGER_MS_MAX)
    if (fate === 'repeated-holds') process.after(random.exponential(DELAY_MS), () => void send())
    const reply = await send()
    if (fate === 'stopped-snapshot') await this.#stopOneEnd(passing)
    return reply
  }

  async #stopOneEnd({ host, member, request }: Passing<unknown>): Promise<void> {
    this.#fates.set(request.nonce, null)
    const stopAs = (role: string, stopped: Host): Promise<void> =>
      stop(this.#world, this.#operator, this.#random, { host: stopped, role, moment: 'before a resume' })
    if (this.#random.chance(0.5)) await stopAs('snapshot-coordinator', host)
    else void stopAs('snapshot-holder', this.#world.cluster.host(member))
  }
}

/** Makes the timer that `hold` sets fire early, as a clock that runs fast does. */
function withShortHold<Reply>({ clock }: SimulatedProcess, hold: () => Reply): Reply {
  const after = clock.after.bind(clock)
  clock.after = (delayMs, callback) => after(delayMs <= HOLD_MS_MAX ? HASTY_HOLD_MS : delayMs, callback)
  try {
    return hold()
  } finally {
    clock.after = after
  }
}
