// One run of a history: three nodes, two clients and a virtual clock. Time passes only as far as a step needs it to, so
// whatever is delayed or paused stays so until a later step, or the ending, lets it go on.

import { liveOf } from '../../../src/core/at-most-once/attempts.ts'
import { holds, type KeyState, mergeKeyStates } from '../../../src/core/causality/key-state.ts'
import type { Version } from '../../../src/core/causality/version.ts'
import type { GetOutcome } from '../../../src/dynamo/coordinator/operations.ts'
import { WALL_EPOCH_MS } from '../../../src/simulator/machines/simulated-process.ts'
import { VirtualTime } from '../../../src/simulator/machines/virtual-clock.ts'
import { type Call, CALL_KINDS, type CallKind, type CallName } from './calls.ts'
import { Client, READ_MS, type Stage, type Write } from './client.ts'
import { Network } from './network.ts'
import type { Node } from './node.ts'
import { Repair } from './repair.ts'
import { Rules } from './rules.ts'
import { CLOCK_BOUND_MS, settingsOf, type Setup } from './setup.ts'

/** How long the nodes have run before a history begins. A replica cannot vouch for the time before its start. */
const UPTIME_MS = 60_000
/** All messages that wait for no timer arrive within this time. */
const QUIET_MS = 5
/** How long a step waits for the answer to an attempt. A turn that another writer holds lapses sooner. */
const ANSWER_MS = 1500
/** A node serves no sooner after its start (`server/node/lifecycle.ts`). */
const START_MS = 2 * CLOCK_BOUND_MS
const LAST_RETRIES_MAX = 2
/** The ages at which a fault's effects change: a fence ends, a pause is noticed, a turn lapses, a brief token is forgotten. */
const AGES_MS = [150, 200, 1000, 300_000]

export class World implements Stage {
  readonly setup: Setup
  readonly time: VirtualTime = new VirtualTime()
  readonly network: Network
  readonly repair: Repair
  readonly rules: Rules
  readonly trace: Stage['trace']
  readonly clients: readonly [Client, Client]
  /** The nodes that a fault has told apart from the others. */
  readonly touched: Set<Node> = new Set()
  readonly faults: { readonly text: string; readonly atMs: number }[] = []
  calls = 0
  /** The faults that the network has offered in this step, since the last one that the history has taken. */
  offered: string[] = []
  /** The faults that this step has yet to take, in their order. */
  #armed: string[] = []
  /** How often each fault has been offered in this step. Null while none may be taken. */
  #offers: Map<string, number> | null = null
  #isHit = false

  constructor(setup: Setup, trace?: Stage['trace']) {
    this.setup = setup
    this.trace = trace && ((line) => trace(`${(this.time.now - UPTIME_MS).toFixed(1).padStart(9)} ms  ${line}`))
    this.network = new Network(this.time, settingsOf(setup), (fault, nodes) => this.#takes(fault, nodes))
    this.repair = new Repair(this.network, setup)
    this.rules = new Rules(setup, this.time)
    this.clients = [new Client('A', this), new Client('B', this)]
  }

  async begin(): Promise<void> {
    if (this.setup.start === 'present') {
      this.calls--
      await this.call(this.clients[0], 'http-put', this.network.node('a'))
    }
    await this.time.runUntil(UPTIME_MS)
  }

  /** Runs one step with these faults of its messages. Returns whether all of them have happened. */
  async step(run: () => Promise<void> | void, faults: readonly string[]): Promise<boolean> {
    this.offered = []
    this.#armed = [...faults]
    this.#offers = new Map()
    this.#isHit = false
    await run()
    await this.time.runFor(QUIET_MS)
    this.#offers = null
    this.#check()
    return this.#armed.length === 0
  }

  noteFault(text: string, nodes: readonly Node[]): void {
    this.faults.push({ text, atMs: this.time.now })
    for (const node of nodes) this.touched.add(node)
  }

  #takes(fault: string, nodes: readonly Node[]): boolean {
    if (this.#offers === null) return false
    const count = (this.#offers.get(fault) ?? 0) + 1
    this.#offers.set(fault, count)
    // A writer that waits for a turn repeats the same few messages.
    if (count > 2) return false
    const text = count === 1 ? fault : `${fault}, the second time`
    if (text !== this.#armed[0]) {
      this.offered.push(text)
      return false
    }
    this.trace?.(text)
    this.#armed.shift()
    this.offered = []
    this.#isHit = true
    this.noteFault(text, nodes)
    return true
  }

  // ── what the steps do ────────────────────────────────────────────────────────────────────────────────────────────

  async call(client: Client, name: CallName, node: Node): Promise<void> {
    const kind: CallKind = CALL_KINDS[name]
    const number = ++this.calls
    const outcome = kind.op === 'get' || kind.sends ? await this.#read(client, kind, node) : null
    const found = outcome?.type === 'found' ? outcome : null
    if (kind.op === 'get' || (kind.sends && found === null)) return
    const call: Call = {
      name,
      kind,
      number,
      value: kind.op === 'put' ? `v${number}` : null,
      read: found && { values: valuesOf(found.versions), etag: found.etag },
      beganAt: this.rules.stamp(),
      beganAtMs: this.time.now,
      endedAt: Infinity,
      seenAt: Infinity,
      goneAt: Infinity,
      attempts: 0,
      running: 0,
      inDoubt: 0,
      outcome: 'open',
      isBlind: false,
    }
    this.rules.calls.push(call)
    await this.#attempt(client.begin(call, found), node)
  }

  /** A read is not hit by faults. A write that is delayed after its read is as good as one whose read was. */
  async #read(client: Client, kind: CallKind, node: Node): Promise<GetOutcome | null> {
    const offers = this.#offers
    const beganAt = this.rules.stamp()
    const answers: (GetOutcome | null)[] = []
    this.#offers = null
    client.read(node, kind, (answer) => answers.push(answer))
    await this.time.runUntilCondition(() => answers.length > 0, READ_MS + QUIET_MS)
    this.#offers = offers
    const [outcome = null] = answers
    const values = outcome?.type === 'found' ? valuesOf(outcome.versions) : []
    this.trace?.(`the read gets ${outcome?.type} ${values.join(' and ')}`)
    if ((outcome?.type === 'found' || outcome?.type === 'not-found') && outcome.receipt.guarantee === 'strict')
      this.rules.checkRead(values, beganAt)
    return outcome
  }

  async retry(write: Write, node: Node): Promise<void> {
    await write.prepareRetry()
    this.#isHit = false
    if (write.mayRetry && !node.process.isPaused) await this.#attempt(write, node)
  }

  async #attempt(write: Write, node: Node): Promise<void> {
    write.send(node)
    await this.time.runUntilCondition(() => !write.isWaiting || this.#isHit, ANSWER_MS)
  }

  async restart(nodes: readonly Node[]): Promise<void> {
    const linked = nodes.filter((node) => !this.network.cutOff.has(node))
    for (const node of nodes) this.network.restart(node)
    await this.time.runFor(START_MS)
    for (const node of linked) this.network.link(node)
  }

  /** Ends all faults, lets the open calls finish, and repairs the replicas. */
  async end(): Promise<void> {
    const { network, time, repair, rules } = this
    const writes = this.clients.flatMap(({ write }) => write ?? [])
    this.trace?.('all faults end')
    this.#isHit = false
    for (const node of network.cutOff) network.link(node)
    for (const node of network.nodes) if (node.process.isPaused) network.resume(node)
    for (const message of network.delayed) network.release(message)
    await time.runUntilCondition(() => writes.every(({ isWaiting }) => !isWaiting), ANSWER_MS)
    for (const write of writes) {
      for (let left = LAST_RETRIES_MAX; left > 0 && write.mayRetry; left--) {
        this.#check()
        await this.retry(write, network.node('b'))
      }
    }
    await time.runUntilIdle()
    this.#check()
    repair.run()
    this.#traceReplicas()
    const held = repair.primaries.map((node) => this.#shownBy(repair.keyStateAt(node)))
    rules.checkEnd(held, this.faults.length)
  }

  // ── what the replicas hold ───────────────────────────────────────────────────────────────────────────────────────

  get keyStates(): KeyState[] {
    return this.repair.primaries.map((node) => this.repair.keyStateAt(node))
  }

  /** Checks what each pair of replicas would show to a strict read, without the repairs that a read makes. */
  #check(): void {
    const { keyStates } = this
    const pairs = keyStates.flatMap((one, i) => keyStates.slice(i + 1).map((other) => [one, other] as const))
    this.#traceReplicas()
    const views = pairs.map(([one, other]) => this.#shownBy(mergeKeyStates(one, other, this.setup.mode)))
    const replicated = pairs.flatMap(([one, other]) => one.versions.filter(({ dot }) => holds(other.versions, dot)))
    this.rules.checkQuorums(views, valuesOf(replicated))
  }

  #shownBy({ versions }: KeyState): string[] {
    return valuesOf(liveOf(versions, WALL_EPOCH_MS + this.time.now))
  }

  #traceReplicas(): void {
    this.trace?.(`the replicas hold ${this.keyStates.map(outlineOf).join(' / ')}`)
  }

  /** The same for two histories after which the same can happen, as far as it shows. It leaves out dots and exact times. */
  key(): string {
    const { network, repair, time } = this
    const clocks = repair.primaries.map((node) => repair.clockAt(node))
    const calls = this.rules.calls.filter(({ outcome }) => outcome !== 'not-applied')
    const events = calls.flatMap(({ name, number, outcome, attempts, read, isBlind, ...times }) => [
      [times.beganAt, `${number} ${name} ${outcome} ${attempts} ${isBlind} ${read?.values.join()}`] as const,
      [times.endedAt, `${number} ends`] as const,
      [times.seenAt, `${number} is seen`] as const,
    ])
    return [
      events
        .filter(([at]) => at < Infinity)
        .toSorted(([a], [b]) => a - b)
        .map(([, text]) => text),
      this.clients.map(({ isBusy, write }) => isBusy && write?.state),
      this.faults.map(({ text, atMs }) => `${text} ${AGES_MS.findLastIndex((ms) => time.now - atMs >= ms)}`),
      this.keyStates.map(outlineOf),
      clocks.flatMap((one) => clocks.map((other) => Number(one.isSubsetOf(other)))),
      network.nodes.map((node) => `${node.storage.hints.count} ${node.process.isPaused} ${network.cutOff.has(node)}`),
      network.delayed.map(({ name }) => name),
      network.waiting.map(({ name }) => name),
    ].join('|')
  }
}

function valuesOf(versions: readonly Version[]): string[] {
  return versions.map(({ content }) => (content ? Buffer.from(content.bytes).toString() : 'a tombstone'))
}

/** The versions, oldest first, and the number of token tombstones. */
function outlineOf({ versions, tokenTombstones }: KeyState): string {
  const values = valuesOf(versions.toSorted((a, b) => a.timestamp - b.timestamp)).join(' and ') || 'nothing'
  return tokenTombstones.length === 0 ? values : `${values} (+${tokenTombstones.length})`
}
