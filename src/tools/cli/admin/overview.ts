// Reads what each member reports about itself in `GET /v1/overview`. The asked node collects the reports over its peer
// links, so one address is enough, even that of a proxy or of a port that several processes share.

import type { HintStatus, MemberReport, Overview } from '../../../support/schemas/status.ts'

export const OVERVIEW = '/v1/overview'

/** The hints that one member holds for the member `node`. */
export type HeldHints = HintStatus['targets'][number]

/**
 * Returns one report for each member, also for one that joined while the node was collecting the reports. A report has
 * both `vitals` and `progress`, or neither.
 */
export function reportsIn({ cluster, reports }: Overview): MemberReport[] {
  const answered = new Map(reports.filter((one) => one.vitals && one.progress).map((one) => [one.name, one]))
  return cluster.members.map(({ name }) => answered.get(name) ?? { name, vitals: null, progress: null })
}

export function heldBy({ vitals }: MemberReport): HeldHints[] {
  return vitals?.hints.map((held) => ({ ...held, reachable: !vitals.unreachable.includes(held.node) })) ?? []
}

export function totalOf(held: readonly HeldHints[]): { readonly hints: number; readonly bytes: number } {
  return {
    hints: held.reduce((sum, { hints }) => sum + hints, 0),
    bytes: held.reduce((sum, { bytes }) => sum + bytes, 0),
  }
}
