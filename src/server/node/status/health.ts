// Judges the cluster's health. `GET /v1/cluster`, `quorate cluster` and the console all show these findings.
//
// A rule that needs only this node's state is listed here. One that only the affected member can apply belongs in
// `stalls.ts`, whose findings every member collects.

import { type Finding, type MayName, warningsOf, worstFirst } from '../../../core/findings.ts'
import type { ClusterStatus } from '../../../support/schemas/status.ts'
import type { ClusterState } from '../api.ts'
import type { Components } from '../components.ts'
import { factorsInUse, factorsToPlanFor } from './bucket-listing.ts'
import { changeFindings } from './change-findings.ts'
import { adviceOnDead } from './dead-members.ts'
import { doubtfulZones } from './doubtful-zones.ts'
import { historyFindings } from './history-limits.ts'
import { lossReport } from './losses.ts'
import { memberFindings } from './member-findings.ts'
import { singleCopyFindings } from './single-copies.ts'
import { tooFewMembers } from './too-few-members.ts'
import { isConnecting } from './waits.ts'

/** `stalls` are the findings that the members have reported, already limited to what `mayName` allows. */
export function healthOf(
  components: Components,
  state: ClusterState,
  stalls: readonly Finding[],
  mayName: MayName,
): Pick<ClusterStatus, 'findings' | 'warnings' | 'losses'> {
  const { buckets, experiments } = components
  const { self, ring } = components.clusterView()
  const losses = components.losses.open.map((loss) => lossReport(components, loss, mayName))
  const findings = worstFirst([
    ...memberFindings(state, {
      self,
      ring,
      factors: buckets.replicationFactors,
      isConnecting: (name) => isConnecting(components, name),
      failedDialOf: (name) => components.links.dialing.failureOf(name),
      adviceOnDead: (dead, force) => adviceOnDead(components, dead, force),
    }),
    ...changeFindings(state),
    ...losses.map(({ finding }) => finding),
    ...buckets.unknownModes.findings(mayName),
    ...components.sharedHosts().findings,
    ...tooFewMembers(state, { configured: buckets.configured, factors: factorsInUse(components) }, mayName),
    ...doubtfulZones(state, factorsToPlanFor(components)),
    ...singleCopyFindings(state.members, buckets.configured, mayName),
    ...historyFindings(components, mayName),
    ...components.tokenComparison.findings,
    ...experiments.findings,
    ...components.doubtfulSettings(),
    ...stalls,
  ])
  const named = losses.length > 0 && { losses: losses.map(({ status }) => status) }
  return { ...named, findings, warnings: warningsOf(findings) }
}
