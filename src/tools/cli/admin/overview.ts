// Reads what each member reports about itself in `GET /v1/overview`. The asked node collects the reports over its peer
// links, so one address is enough, even that of a proxy or of a port that several processes share.

import { jsonObject, type JsonObject, numberAt, objectsAt, textAt, textsAt } from '../../command/json-object.ts'
import type { NodeClient } from '../connection/node-client.ts'

export const OVERVIEW = '/v1/overview'

/** The hints that one member holds for the member `node`. */
export interface HeldHints {
  readonly node: string
  readonly hints: number
  readonly bytes: number
  readonly oldestMs: number
  readonly reachable: boolean
}

export interface MemberState {
  /** Why the member is not ready for clients, or null if it is. */
  readonly notReady: string | null
  /** The members to which it has no working link. */
  readonly unreachable: readonly string[]
  readonly hints: readonly HeldHints[]
  /** The partitions that it has yet to receive. */
  readonly incoming: number
  /** The partitions that it has yet to hand over or drop. */
  readonly outgoing: number
  /** Null if the asked node runs 0.10.0, which does not report it. */
  readonly isComplete: boolean | null
}

export interface MemberReport {
  readonly name: string
  /** Null if the member did not answer. */
  readonly state: MemberState | null
}

export function readOverview(node: NodeClient): Promise<JsonObject> {
  return node.askJson('GET', OVERVIEW, 'reports')
}

/** Returns one report for each member, also for one that joined while the node was collecting the reports. */
export function reportsIn(overview: JsonObject): MemberReport[] {
  const reports = new Map(objectsAt(overview, 'reports').map((report) => [textAt(report, 'name'), report]))
  return objectsAt(jsonObject(overview.get('cluster')), 'members').map((member) => {
    const name = textAt(member, 'name') ?? '?'
    return { name, state: stateOf(reports.get(name) ?? new Map()) }
  })
}

function stateOf(report: JsonObject): MemberState | null {
  const vitals = jsonObject(report.get('vitals'))
  const progress = jsonObject(report.get('progress'))
  if (!vitals.has('hints') || !progress.has('open')) return null
  const unreachable = textsAt(vitals, 'unreachable')
  const hints = objectsAt(vitals, 'hints').map((held) => {
    const node = textAt(held, 'node') ?? '?'
    return {
      node,
      hints: numberAt(held, 'hints') ?? 0,
      bytes: numberAt(held, 'bytes') ?? 0,
      oldestMs: numberAt(held, 'oldestMs') ?? 0,
      reachable: !unreachable.includes(node),
    }
  })
  return {
    notReady: textAt(vitals, 'notReady'),
    unreachable,
    hints,
    incoming: numberAt(progress, 'open') ?? 0,
    outgoing: numberAt(progress, 'leaving') ?? 0,
    isComplete: report.has('complete') ? report.get('complete') === true : null,
  }
}

export function totalOf(held: readonly HeldHints[]): { readonly hints: number; readonly bytes: number } {
  return {
    hints: held.reduce((sum, { hints }) => sum + hints, 0),
    bytes: held.reduce((sum, { bytes }) => sum + bytes, 0),
  }
}
