// Decides which member this node's Redis Sentinel names as the master. Any member serves any key, so the Sentinels need
// no election and need not agree: each names its own node while that is ready and has a quorum.
//
// Members announce their ports and state whenever those change or a link comes up. So a client's question is answered
// from memory, and never waits for a member that has just failed.

import type { SentinelRequest } from '../protocol/messages.ts'
import type { Components } from './components.ts'
import type { NodeLifecycle } from './lifecycle.ts'
import type { NodeOptions } from './options.ts'
import { poll } from './poll.ts'
import { whyNoQuorum } from './readiness.ts'

export type RedisAddress = Pick<SentinelRequest, 'host' | 'respPort' | 'sentinelPort'>

const SENTINEL_LEVEL = 3
const CHECK_MS = 100
/** The link of a member that restarts can replace its old one unnoticed. */
const REPEAT_MS = 10_000
/** A link that is only being renewed must not cost the clients their connections. */
const DISCONNECT_AFTER_MS = 200
/** Another Sentinel that is cut off too may send further clients here. */
const DISCONNECT_AGAIN_MS = 5000
/** A pool of connections starts afresh whenever the master changes, so a guess is kept for this long. */
const GUESS_MS = 1000

export class Sentinels {
  readonly #lifecycle: NodeLifecycle
  readonly #options: Pick<NodeOptions, 'clock' | 'random' | 'timings'>
  readonly #announced = new Map<string, SentinelRequest>()
  /** The state that each member has been sent over its current link. */
  readonly #told = new Map<string, string>()
  #own: { readonly address: RedisAddress; readonly disconnect: () => void } | null = null
  #wasAsked = false
  /** Whether any member's Sentinel has been asked. Until then no client would gain from losing its connection. */
  #hasClients = false
  #disconnectAt: number | null = null
  #guess = { fraction: 0, until: -Infinity }

  /** The node must not have started yet. */
  constructor(lifecycle: NodeLifecycle, options: Pick<NodeOptions, 'clock' | 'random' | 'timings'>) {
    this.#lifecycle = lifecycle
    this.#options = options
    lifecycle.onServing((components) => {
      components.links.onChange((member, isReachable) => {
        this.#told.delete(member)
        // It may return without a Sentinel, and then announces nothing.
        const last = this.#announced.get(member)
        if (last && !isReachable) this.#announced.set(member, { ...last, isMaster: false })
      })
      lifecycle.background.every('sentinel announcements', REPEAT_MS, () => Promise.resolve(this.#told.clear()))
      this.#check(components)
      lifecycle.background.every('sentinels', CHECK_MS, () => Promise.resolve(this.#check(components)))
    })
  }

  /** Call once both ports listen. `disconnect` closes their connections, which makes clients ask for the master again. */
  open(address: RedisAddress, disconnect: () => void): void {
    this.#own = { address, disconnect }
  }

  receive(member: string, announcement: SentinelRequest): void {
    this.#announced.set(member, announcement)
    this.#hasClients ||= announcement.wasAsked
  }

  /** Call when a client asks where to connect. */
  noteClient(): void {
    this.#wasAsked = this.#hasClients = true
  }

  /** Null if this node knows of no member that could serve. */
  master(): RedisAddress | null {
    if (this.#isMaster) return this.#own?.address ?? null
    const others = this.others()
    const serving = others.filter(({ isReachable, isMaster }) => isReachable && isMaster)
    // If there is a majority, it is among the members that this node cannot reach. Some of them may be dead.
    const candidates = serving.length > 0 ? serving : others.filter(({ isReachable }) => !isReachable)
    const { clock, random } = this.#options
    if (clock.monotonic() >= this.#guess.until)
      this.#guess = { fraction: random.next(), until: clock.monotonic() + GUESS_MS }
    return candidates[Math.floor(this.#guess.fraction * candidates.length)] ?? null
  }

  /** The Sentinels of the other nodes. The processes of one node share their ports, and count once. */
  others(): (SentinelRequest & { readonly isReachable: boolean })[] {
    const links = this.#lifecycle.components?.links
    const keyOf = ({ host, sentinelPort }: RedisAddress): string => `${host} ${sentinelPort}`
    const seen = new Set(this.#own ? [keyOf(this.#own.address)] : [])
    return [...this.#announced]
      .map(([member, announcement]) => ({ ...announcement, isReachable: links?.reachable(member) === true }))
      .sort((a, b) => Number(b.isReachable) - Number(a.isReachable) || Number(b.isMaster) - Number(a.isMaster))
      .filter((other) => !seen.has(keyOf(other)) && seen.add(keyOf(other)))
  }

  get #isMaster(): boolean {
    const { components, isReady } = this.#lifecycle
    return components !== null && isReady() && whyNoQuorum(components) === null
  }

  #check(components: Components): void {
    if (this.#own === null) return
    const isMaster = this.#isMaster
    this.#announce(components, { type: 'sentinel', ...this.#own.address, isMaster, wasAsked: this.#wasAsked })
    const now = this.#options.clock.monotonic()
    this.#disconnectAt = isMaster || !this.#hasClients ? null : (this.#disconnectAt ?? now + DISCONNECT_AFTER_MS)
    if (this.#disconnectAt === null || now < this.#disconnectAt) return
    this.#disconnectAt = now + DISCONNECT_AGAIN_MS
    this.#own.disconnect()
  }

  #announce({ links, featureLevels, membership }: Components, announcement: SentinelRequest): void {
    for (const member of this.#announced.keys())
      if (!links.reachable(member) && !membership.table?.storageOf(member)) this.#announced.delete(member)
    for (const member of links.members) {
      const state = `${announcement.isMaster} ${announcement.wasAsked}`
      if (this.#told.get(member) === state || featureLevels.of(member) < SENTINEL_LEVEL) continue
      this.#told.set(member, state)
      const sent = poll(links, member, announcement, this.#options.timings.failureTimeoutMs).then((reply) => {
        if (reply === null) this.#told.delete(member)
      })
      this.#lifecycle.background.own(sent)
    }
  }
}
