// Chooses the node that `--wait` asks about a membership change. Usually it is the node at `--url`. If the change takes
// that node out of the cluster, the remaining members are asked, because its silence could mean either that it has left
// or that it has crashed.

import { setTimeout as delay } from 'node:timers/promises'
import { fingerprintOf } from '../../../clients/client/routing/probes.ts'
import { expectJson, failure, hasOutageStatus, isFromNode } from '../../command/answers.ts'
import { asResult, CommandError, ignoreFailure, NoAnswerError } from '../../command/exit-status.ts'
import { BODY } from '../../command/bodies.ts'
import type { ClusterStatus, MemberStatus, TransfersStatus } from '../../../support/schemas/status.ts'
import { escapeText } from '../../command/text.ts'
import { namesIn } from './change-goal.ts'
import type { CommandIo } from '../terminal/command-io.ts'
import { addressOf, askedIn, nameOf } from './members.ts'
import type { NodeClient } from '../connection/node-client.ts'
import { type NodeFlags, withNode } from '../connection/node-command.ts'

export type Observation =
  | { readonly type: 'transfers'; readonly transfers: TransfersStatus }
  /** A node answers, but cannot report the transfers yet, for example because it is starting. */
  | { readonly type: 'not-ready' }
  | { readonly type: 'silent'; readonly error: CommandError }

export interface ObserverOptions {
  readonly node: NodeClient
  readonly flags: NodeFlags
  readonly io: CommandIo
  /** The answer of `node` to `GET /v1/cluster` before the change. */
  readonly cluster: ClusterStatus
  readonly departing: readonly string[]
}

const ANSWER_TIMEOUT_MS = 30_000
const EXIT_WAIT_MS = 30_000
const EXIT_POLL_MS = 100

export class ChangeObserver {
  readonly #options: ObserverOptions
  readonly #isAskedDeparting: boolean
  #members: readonly MemberStatus[]
  /** The member that answered last, or the node at `--url`. It is asked first. */
  #current: MemberStatus | NodeClient | null = null

  constructor(options: ObserverOptions) {
    const asked = askedIn(options.cluster)
    this.#options = options
    this.#isAskedDeparting = asked !== undefined && options.departing.includes(asked.name)
    this.#members = options.cluster.members
  }

  /**
   * Asks one node after another for the transfers, until one reports them. Throws if the node at `--url` refuses the
   * request, as it does if it now belongs to another cluster.
   */
  async observe(): Promise<Observation> {
    const { node, departing } = this.#options
    const staying = this.#isAskedDeparting ? this.#members.filter((one) => !departing.includes(one.name)) : []
    const failed: Observation[] = []
    for (const source of new Set([this.#current ?? [], staying, node].flat())) {
      const observation = await ('origin' in source ? this.#ask(source) : this.#askMember(source))
      if (observation?.type === 'transfers') {
        this.#current = source
        return observation
      }
      if (observation !== null) failed.push(observation)
    }
    const silence = failed.find((one) => one.type === 'silent')
    if (silence === undefined || failed.some(({ type }) => type === 'not-ready')) return { type: 'not-ready' }
    const others =
      staying.length > 0 ? `, and neither does ${escapeText(staying.map(nameOf).join(' or '))} from here` : ''
    const advice = `the change may be unfinished, because the node does not answer${others}; follow it with "quorate cluster --wait" at a member that stays`
    return { type: 'silent', error: new CommandError(`${silence.error.message}\n${advice}`) }
  }

  /** Gives a node that has left the time to exit, so that a script can reuse its ports and its directory. */
  async awaitExit(): Promise<void> {
    const { node, departing } = this.#options
    if (!this.#isAskedDeparting) return
    const giveUpAt = performance.now() + EXIT_WAIT_MS
    while (performance.now() < giveUpAt) {
      const health = await node.lookUp('/healthz', BODY.health)
      if (health === null || !departing.includes(health.node)) return
      await delay(EXIT_POLL_MS)
    }
  }

  async #ask(node: NodeClient): Promise<Observation> {
    const request = { headers: { 'expect-cluster': this.#options.cluster.id }, timeoutMs: ANSWER_TIMEOUT_MS }
    const answer = await node.ask('GET', '/v1/transfers', request).catch(asResult(NoAnswerError))
    if (answer instanceof NoAnswerError) return { type: 'silent', error: answer }
    if (hasOutageStatus(answer))
      return isFromNode(answer) ? { type: 'not-ready' } : { type: 'silent', error: failure(answer) }
    const transfers = expectJson(answer, BODY.transfers)
    // Refresh the member list, because a joining node may be the only member that stays.
    const known = this.#members.map(nameOf)
    if (this.#isAskedDeparting && namesIn(transfers).some((name) => !known.includes(name))) {
      const cluster = await node.lookUp('/v1/cluster', BODY.cluster)
      if (cluster !== null) this.#members = cluster.members
    }
    return { type: 'transfers', transfers }
  }

  /**
   * Asks a member at its advertised address, and returns null if it does not answer. From this machine the address may
   * lead to an unrelated server, so the token is sent only after the cluster's fingerprint has matched.
   */
  async #askMember(member: MemberStatus): Promise<Observation | null> {
    const { node, flags, io, cluster } = this.#options
    const memberFlags = { ...flags, ...addressOf(member, flags, node.origin) }
    try {
      const health = await withNode({ ...memberFlags, token: '' }, io, (one) => one.lookUp('/healthz', BODY.health))
      if (health?.clusterFingerprint !== fingerprintOf(cluster.id)) return null
      const observation = await withNode(memberFlags, io, (one) => this.#ask(one))
      return observation.type === 'silent' ? null : observation
    } catch (error) {
      return ignoreFailure(error)
    }
  }
}
