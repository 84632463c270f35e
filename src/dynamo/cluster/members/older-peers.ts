// Refuses peers whose release is too old to run beside this one.
//
// Either side may be the stray one: this node was upgraded too early, or an old member has returned to an upgraded
// cluster. So a starting node counts, and stops unless its own side is the larger one. Otherwise it would serve clients
// apart from its cluster. A node that serves never stops for an older peer, and only logs it.
//
// Invariant: an older member never gets a refusal at which it exits.

import { FEATURE_LEVEL_MIN, RELEASE_MIN } from '../../../core/feature-levels.ts'
import { QuorateError } from '../../../errors.ts'
import type { Clock } from '../../../support/ports/clock.ts'
import type { HelloFrame } from '../../../support/protocol/messages.ts'
import type { Logger } from '../../../support/telemetry/log.ts'
import type { PeerLinks } from '../../link/links.ts'
import { LogRateLimiter } from '../../link/log-rate-limiter.ts'
import type { PeerAdmission } from '../../link/settings.ts'
import type { Membership } from './membership.ts'

export interface OlderPeersDeps {
  readonly self: string
  readonly clock: Clock
  readonly logger: Logger
  readonly links: Pick<PeerLinks, 'members'>
  readonly membership: Pick<Membership, 'table' | 'admit'>
  readonly serving: () => boolean
  /** How long the other members get to link, after the first older one has answered. */
  readonly graceMs: number
  readonly onFatal: (error: QuorateError) => void
}

export class OlderPeers {
  readonly #deps: OlderPeersDeps
  readonly #logLimiter: LogRateLimiter
  /** The older members that this node has met during its start, with the monotonic time of the first meeting. */
  readonly #metAt = new Map<string, number>()

  constructor(deps: OlderPeersDeps) {
    this.#deps = deps
    this.#logLimiter = new LogRateLimiter(() => deps.clock.monotonic())
  }

  /** Null if the authenticated peer's release is recent enough. */
  refusalOf(hello: HelloFrame): PeerAdmission | null {
    const { self, clock, logger, serving } = this.#deps
    const { name, clusterId, featureLevel = 0 } = hello
    if (featureLevel >= FEATURE_LEVEL_MIN) {
      this.#metAt.delete(name)
      return null
    }
    if (!serving()) {
      if (!this.#metAt.has(name) && this.#isOfOwnCluster(hello)) this.#metAt.set(name, clock.monotonic())
      return { accept: false, reason: 'protocol', detail: `${self} works only beside ${RELEASE_MIN} or later` }
    }
    const detail = `${name} runs a release before ${RELEASE_MIN}, so ${self} refuses it. Upgrade ${name}, and keep its directory`
    if (this.#logLimiter.isDue(name)) logger.error({ peer: name }, detail)
    // At `unknown-member`, a node that only asks to join prints the detail and exits.
    return { accept: false, reason: clusterId === null ? 'unknown-member' : 'protocol', detail }
  }

  /** Whether the older members are at least as many as this node and the members that it is linked to. */
  get isOutnumbered(): boolean {
    return this.#metAt.size > this.#deps.links.members.length
  }

  /** Call repeatedly while a starting node `isOutnumbered`. */
  stopIfOverdue(): void {
    const { clock, graceMs, onFatal } = this.#deps
    if (clock.monotonic() < Math.min(...this.#metAt.values()) + graceMs) return
    const names = [...this.#metAt.keys()].sort().join(', ')
    const message =
      `this release works only beside ${RELEASE_MIN} or later, but these members run an older one: ${names}. ` +
      `Upgrade all nodes to ${RELEASE_MIN} first, or stop all nodes and then start this release on their directories`
    onFatal(new QuorateError('cluster', message))
  }

  #isOfOwnCluster(hello: HelloFrame): boolean {
    const { membership } = this.#deps
    return membership.table ? membership.table.storageOf(hello.name) === hello.storage : membership.admit(hello).accept
  }
}
