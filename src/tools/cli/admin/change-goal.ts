// Decides whether the membership change that a command asked for, its goal, has happened. It is not enough that no
// change is in progress: the request may have been cancelled, or lost with the node that received it, and a leaving
// member may have been removed before it handed over its data.

import { CommandError } from '../../command/exit-status.ts'
import type { ClusterStatus, TransfersStatus } from '../../../support/schemas/status.ts'
import { escapeText } from '../../command/text.ts'
import { findMember } from './members.ts'

export interface Attributes {
  readonly weight?: number | undefined
  readonly zone?: string | undefined
}

export type Goal =
  /** The goal of `quorate cluster --wait`: any change that is in progress has ended. */
  | { readonly type: 'rest' }
  | { readonly type: 'leave' | 'remove'; readonly members: readonly string[] }
  | { readonly type: 'replace'; readonly member: string; readonly replacement: string }
  | ({ readonly type: 'set'; readonly member: string } & Attributes)

/** A node rounds a weight to two decimals. */
const WEIGHT_STEP = 0.01

export function departingIn(goal: Goal): readonly string[] {
  if (goal.type === 'replace') return [goal.member]
  return goal.type === 'leave' || goal.type === 'remove' ? goal.members : []
}

/** Tracks the progress towards a goal through successive answers to `GET /v1/transfers`. */
export class GoalTracker {
  readonly #goal: Goal
  /** The departing members that some answer did not list. One absence is enough, because the name can join again. */
  readonly #gone = new Set<string>()
  /** The leaving members that were unreachable, with their handover unfinished, when they were last listed. */
  readonly #stranded = new Set<string>()

  constructor(goal: Goal) {
    this.#goal = goal
  }

  get hasStranded(): boolean {
    return this.#stranded.size > 0
  }

  /** Records one answer. Throws if a leaving member is gone but was not seen to hand over its data. */
  note(transfers: TransfersStatus): void {
    const listed = namesIn(transfers)
    for (const name of departingIn(this.#goal)) {
      if (!listed.includes(name)) this.#gone.add(name)
      else if (this.#goal.type === 'leave') this.#noteHandover(transfers, name)
      if (this.#gone.has(name) && this.#stranded.has(name))
        throw new CommandError(
          `${escapeText(name)} is no longer a member, but it was out of reach and was not seen to hand over its data; if it was removed, keep its data directory until you have checked the keys`,
        )
      if (this.#goal.type === 'leave' && transfers.removed.includes(name))
        throw new CommandError(
          `${escapeText(name)} was removed before it had handed over its data; keep its data directory until you have checked the keys`,
        )
    }
  }

  #noteHandover(transfers: TransfersStatus, name: string): void {
    const answering = namesIn(transfers).filter((member) => !silentIn(transfers).includes(member))
    // A member that is cut off hears only from itself.
    if (answering.includes(name) && answering.length > 1) {
      this.#stranded.delete(name)
      return
    }
    const { change } = transfers
    if (!change?.leaving.includes(name)) return
    if (change.step === 'gathering' || change.waitingFor.includes(name)) this.#stranded.add(name)
  }

  /**
   * Returns why the goal has been missed, or null if it is reached or still in progress. `isOver` means that the
   * cluster has no change or transfer left to finish.
   */
  async whyMissed(
    transfers: TransfersStatus,
    isOver: boolean,
    readCluster: () => Promise<ClusterStatus | null>,
  ): Promise<string | null> {
    const goal = this.#goal
    if (goal.type === 'replace') return this.#whyNotReplaced(transfers, goal.member, goal.replacement)
    if (!isOver) return null
    if (goal.type === 'set') return whyNotSet(await readCluster(), goal.member, goal)
    const staying = departingIn(goal).filter((name) => !this.#gone.has(name))
    if (staying.length === 0) return null
    return `the cluster still has ${staying.join(', ')}, and no change is in progress; run the command again`
  }

  #whyNotReplaced(transfers: TransfersStatus, member: string, replacement: string): string | null {
    if (this.#gone.has(member)) {
      if (namesIn(transfers).includes(replacement)) return null
      return `${member} is gone, but ${replacement} is not a member; start it with --join`
    }
    const awaited = replacementsOf(transfers, member)
    if (awaited.includes(replacement) || transfers.change?.leaving.includes(member)) return null
    if (awaited.length > 0)
      return `${member} is now to be replaced by ${awaited.join(' or ')} instead of ${replacement}`
    return `the replacement of ${member} by ${replacement} was cancelled or lost, and ${member} is still a member`
  }
}

/**
 * The replacement nodes that must be started before the goal can be reached. Only `rest` waits for all of them: the
 * pending replacement of one member blocks no change of another.
 */
export function awaitedNodes(transfers: TransfersStatus, goal: Goal): string[] {
  if (goal.type === 'replace') return replacementsOf(transfers, goal.member).filter((name) => name === goal.replacement)
  return goal.type === 'rest' ? transfers.replacements.map((one) => one.with) : []
}

function replacementsOf(transfers: TransfersStatus, member: string): string[] {
  return transfers.replacements.filter((one) => one.member === member).map((one) => one.with)
}

function whyNotSet(cluster: ClusterStatus | null, name: string, { weight, zone }: Attributes): string | null {
  if (cluster === null) return `the node does not show the members, so the change of ${name} cannot be confirmed`
  const member = findMember(cluster, name)
  if (member === undefined) return `${name} is no longer a member`
  const zoneNow = member.zone ?? ''
  const advice = 'the request was lost, or another change has replaced it'
  if (weight !== undefined && Math.abs(member.weight - weight) >= WEIGHT_STEP * 0.75)
    return `${name} has the weight ${member.weight}, not ${weight}: ${advice}`
  if (zone !== undefined && zoneNow !== zone) return `${name} has the zone "${zoneNow}", not "${zone}": ${advice}`
  return null
}

export function namesIn(transfers: TransfersStatus): string[] {
  return transfers.nodes.map((one) => one.node)
}

/** The members that did not report their progress to the node that was asked. */
export function silentIn(transfers: TransfersStatus): string[] {
  return transfers.nodes.filter((one) => one.progress === null).map((one) => one.node)
}
