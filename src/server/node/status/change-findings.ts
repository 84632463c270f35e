// The findings about membership changes, rebuilds and removals that are running or pending. `waits.ts` says when one of
// them is held up.

import { type Finding, finding } from '../../../core/findings.ts'
import { named, subject } from '../../../core/name-list.ts'
import type { Removal } from '../../../support/schemas/status.ts'
import type { ClusterState } from '../api.ts'
import { removalByHttp } from './dead-members.ts'
import { andItsZone } from './ring-members.ts'

const FOLLOW = 'Follow the progress with "quorate cluster --wait" or GET /v1/transfers.'

export function* changeFindings(state: ClusterState): Generator<Finding> {
  const { change, members, removals, replacements } = state
  for (const removal of removals) if (removal.state !== 'removing') yield removalFinding(removal)

  const filling = members.filter(({ status }) => status === 'filling').map(({ name }) => name)
  if (change !== null) {
    const removed = beingRemoved(state)
    const clause = (names: readonly string[], what: string): string[] =>
      names.length > 0 ? [`${subject(names, 'is', 'are')} ${what}`] : []
    const leaving = change.leaving.filter((name) => !removed.includes(name))
    const clauses = [
      ...clause(change.joining, 'joining'),
      ...clause(leaving, 'leaving'),
      ...clause(removed, 'being removed'),
    ]
    const waiting = change.waitingFor.length > 0 ? `This step is waiting for ${named(change.waitingFor)}. ` : ''
    yield finding(
      removed.length > 0 ? 'removal-running' : 'change-running',
      `${clauses.join(', and ') || 'Partitions are moving between members'}.`,
      `${waiting}${FOLLOW}`,
      [...change.joining, ...change.leaving],
    )
  } else if (filling.length > 0)
    yield finding('rebuild-running', `${subject(filling, 'is', 'are')} receiving data.`, FOLLOW, filling)

  for (const { member, with: replacement } of replacements) {
    if (members.some(({ name }) => name === replacement)) continue
    yield finding(
      'replacement-pending',
      `${member} will be replaced once ${replacement} joins.`,
      `Start ${replacement} with --join${andItsZone(members)}, or withdraw the request with "quorate cluster cancel ${member}". Over HTTP, DELETE /v1/cluster/members/${member}/replace withdraws it.`,
      [member],
    )
  }
}

/**
 * The unreachable members that the running change removes. `change.leaving` lists them together with the members that
 * leave, but the change waits only for a member that leaves.
 */
export function beingRemoved({ change, members }: ClusterState): string[] {
  return (change?.leaving ?? []).filter(
    (name) =>
      !change?.waitingFor.includes(name) && members.some((one) => one.name === name && one.status === 'unreachable'),
  )
}

function removalFinding({ host, members, remainingMs, obstacle }: Removal): Finding {
  if (obstacle === null) {
    const message = `${host} will be removed automatically in ${spanOf(remainingMs)}.`
    return finding('removal-scheduled', message, 'Start it before then to keep it.', members)
  }
  const byHttp = obstacle.includes('quorate cluster remove')
    ? ` ${removalByHttp('<member>', obstacle.includes('remove --force'))}`
    : ''
  return finding('removal-blocked', `${host} cannot be removed automatically.`, `${obstacle}${byHttp}`, members)
}

function spanOf(ms: number): string {
  const seconds = Math.ceil(ms / 1000)
  if (seconds < 120) return `${seconds} s`
  return seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${Number((seconds / 3600).toFixed(1))} h`
}
