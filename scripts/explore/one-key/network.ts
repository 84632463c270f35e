// The messages between the nodes and their clients, and the faults that can hit them.
//
// A message arrives after a fixed latency, unless it is delayed or one of its ends is paused. Just before that, the network
// offers the faults that fit it, each under a text that names the message. A history takes some of them.

import { QuorateError } from '../../../src/errors.ts'
import type { BucketSettings } from '../../../src/core/membership/bucket-settings.ts'
import type { Peers } from '../../../src/dynamo/link/peers.ts'
import type { VirtualTime } from '../../../src/simulator/machines/virtual-clock.ts'
import type { Reply, Request } from '../../../src/support/protocol/messages.ts'
import { type Links, Node } from './node.ts'
import { type NodeName, NODES } from './setup.ts'

export interface Message {
  /** Such as "the write from a to b". */
  readonly name: string
  /** The nodes at its ends. A message between a client and a node has one. */
  readonly ends: readonly Node[]
  readonly faults: readonly ('delay' | 'loss' | 'pause' | 'cut')[]
  /** The coordinator, which a pause or a cut hits. */
  readonly subject: Node
  readonly connection: Connection
  readonly deliver: () => void
}

/** One request and its answer. Both are lost once it has closed. */
export interface Connection {
  readonly ends: readonly Node[]
  /** Tells the side that has asked. */
  readonly onClose: () => void
}

/** Returns whether the history takes the fault with this text. */
export type Chooser = (fault: string, nodes: readonly Node[]) => boolean

const LATENCY_MS = 0.1
const UNREACHABLE = new QuorateError('unreachable', 'the link is down')
const CLOSED = new QuorateError('closed', 'the link has closed')
const TIMEOUT = new QuorateError('timeout', 'no reply has arrived')

export class Network {
  readonly nodes: readonly Node[]
  readonly cutOff: Set<Node> = new Set()
  readonly #time: VirtualTime
  readonly #takes: Chooser
  readonly #open = new Set<Connection>()
  /** The other nodes know at once that a paused one is silent. */
  readonly #paused = new Set<string>()
  #delayed: Message[] = []
  /** The messages of which an end is paused. */
  #waiting: Message[] = []

  constructor(time: VirtualTime, settings: BucketSettings, takes: Chooser) {
    this.#time = time
    this.#takes = takes
    this.nodes = NODES.map((name) => new Node(name, time, settings, this.#linksOf(name)))
  }

  node(name: string): Node {
    return this.nodes[NODES.indexOf(name as NodeName)] as Node
  }

  get delayed(): readonly Message[] {
    return this.#delayed.filter(({ connection }) => this.#open.has(connection))
  }

  get waiting(): readonly Message[] {
    return this.#waiting.filter(({ connection }) => this.#open.has(connection))
  }

  /** Whether the node runs and has its links. */
  isUp(node: Node): boolean {
    return !this.cutOff.has(node) && !node.process.isPaused
  }

  // ── faults and their ends ────────────────────────────────────────────────────────────────────────────────────────

  pause(node: Node): void {
    this.#paused.add(node.name)
    node.process.pause()
  }

  /** The node reads its messages before its timers run, because a timer could end a request that is overdue. */
  resume(node: Node): void {
    this.#paused.delete(node.name)
    for (const message of this.#waiting.splice(0)) this.#time.after(0, () => this.#arrive(message))
    node.process.resume()
  }

  /** Closes the node's links to its peers. Clients still reach it. */
  cut(node: Node): void {
    if (this.cutOff.has(node)) return
    this.cutOff.add(node)
    this.#closeAll(({ ends }) => ends.length > 1 && ends.includes(node))
    this.#announce(node, false)
  }

  link(node: Node): void {
    this.cutOff.delete(node)
    this.#announce(node, true)
  }

  /** Gives the node a new process, which has no links yet. */
  restart(node: Node): void {
    this.cut(node)
    this.#closeAll(({ ends }) => ends.includes(node))
    this.#paused.delete(node.name)
    node.restart()
  }

  release(message: Message): void {
    this.#delayed = this.#delayed.filter((other) => other !== message)
    this.#time.after(0, () => this.#arrive(message))
  }

  #announce(node: Node, isReachable: boolean): void {
    const tell = ({ process }: Node, { name }: Node): void =>
      void process.clock.after(0, () => process.onLinkChange(name, isReachable))
    for (const peer of this.nodes) {
      if (peer === node || this.cutOff.has(peer)) continue
      tell(peer, node)
      tell(node, peer)
    }
  }

  #closeAll(isAffected: (connection: Connection) => boolean): void {
    for (const connection of this.#open) if (isAffected(connection)) this.#close(connection)
  }

  #close(connection: Connection): void {
    this.#open.delete(connection)
    connection.onClose()
  }

  // ── messages ─────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Takes a client's request to the node, and the result of `serve` back. Gives null if the connection breaks. */
  request<T>(node: Node, serve: () => Promise<T>, done: (answer: T | null) => void): void {
    const ends = [node]
    const connection = { ends, onClose: () => done(null) }
    const common = { ends, subject: node, connection }
    const answer = (result: T): void => {
      const deliver = (): void => {
        this.#open.delete(connection)
        done(result)
      }
      this.#send({ ...common, name: `the answer of ${node.name}`, faults: ['loss'], deliver })
    }
    this.#open.add(connection)
    const deliver = (): void => this.#whenDone(serve(), answer)
    this.#send({ ...common, name: `the request to ${node.name}`, faults: ['delay', 'pause'], deliver })
  }

  #linksOf(self: NodeName): Links {
    const reachable = (member: string): boolean =>
      !this.cutOff.has(this.node(self)) && !this.cutOff.has(this.node(member))
    const ask: Peers['ask'] = (member, request, { budgetMs }, done) => {
      if (!reachable(member)) return done(UNREACHABLE)
      this.#ask(this.node(self), this.node(member), request, budgetMs, done as Parameters<Peers['ask']>[3])
    }
    return { ask, reachable, silent: this.#paused }
  }

  #ask(from: Node, to: Node, request: Request, budgetMs: number, done: Parameters<Peers['ask']>[3]): void {
    const asker = from.process
    let isAnswered = false
    const answer: typeof done = (result) => {
      if (isAnswered) return
      isAnswered = true
      timeout.cancel()
      done(result)
    }
    const timeout = asker.clock.after(budgetMs, () => answer(TIMEOUT))
    const ends = [from, to]
    const connection = { ends, onClose: () => void asker.clock.after(0, () => answer(CLOSED)) }
    const common = { ends, subject: from, connection }
    const what = nameOf(request)

    const sendReply = (reply: Reply): void => {
      const time = to.process.hybridNow()
      const deliver = (): void => {
        this.#open.delete(connection)
        asker.observe(time)
        answer({ reply, storage: to.name, time })
      }
      this.#send({ ...common, name: `the reply of ${to.name} to the ${what}`, faults: ['pause'], deliver })
    }
    const time = asker.hybridNow()
    const deliver = (): void => {
      to.process.observe(time)
      const reply = to.process.requests.handle({ name: from.name, storage: from.name }, request, { budgetMs, time })
      if (reply instanceof Promise) this.#whenDone(reply, sendReply)
      else sendReply(reply)
    }
    this.#open.add(connection)
    // A coordinator that stops before it sends a read is one that stops before it gets the reply, but with less done.
    const faults = request.type === 'write' ? (['delay', 'pause', 'cut'] as const) : (['delay'] as const)
    this.#send({ ...common, name: `the ${what} from ${from.name} to ${to.name}`, faults, deliver })
  }

  /** A rejection is a bug, and ends the run. */
  #whenDone<T>(promise: Promise<T>, next: (result: T) => void): void {
    promise.then(next).catch((error: unknown) =>
      this.#time.after(0, () => {
        throw error
      }),
    )
  }

  #send(message: Message): void {
    this.#time.after(LATENCY_MS, () => {
      if (this.#open.has(message.connection) && !this.#hits(message)) this.#arrive(message)
    })
  }

  /** Offers the message's faults. Returns whether one has taken it out of the network. */
  #hits(message: Message): boolean {
    const { name, ends, subject, faults, connection } = message
    if (subject.process.isPaused) return false
    if (faults.includes('pause') && this.#takes(`${subject.name} pauses before ${name}`, [subject])) {
      this.pause(subject)
      return false
    }
    if (faults.includes('cut') && this.#takes(`${subject.name} is cut off before ${name}`, [subject])) this.cut(subject)
    else if (faults.includes('delay') && this.#takes(`${name} is delayed`, ends)) this.#delayed.push(message)
    else if (faults.includes('loss') && this.#takes(`${name} is lost`, [])) this.#close(connection)
    else return false
    return true
  }

  #arrive(message: Message): void {
    if (!this.#open.has(message.connection)) return
    if (message.ends.some(({ process }) => process.isPaused)) this.#waiting.push(message)
    else message.deliver()
  }
}

function nameOf(request: Request): string {
  if (request.type === 'write') {
    if (request.hintFor !== null) return 'hint'
    return request.intent === 'client' ? 'write' : 'repair'
  }
  if (request.type === 'end-turns') return 'end of the turn'
  return request.type === 'turn-outcome' ? 'question about the turn' : request.type
}
