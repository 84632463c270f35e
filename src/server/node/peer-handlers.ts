// Answers the requests of peers that belong to no other module: those of the status reports, the membership policy,
// compaction, dev mode, and the Redis port's scripts and Sentinels.

import { msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import type { Finding } from '../../core/findings.ts'
import type { ClusterViewCache } from '../../dynamo/cluster/cluster-view.ts'
import type { PeerRequests } from '../../support/protocol/peer-requests.ts'
import type { VitalsReply } from '../../support/protocol/vitals-messages.ts'
import type { CallerLoad } from '../../support/telemetry/callers.ts'
import type { MemberCompaction } from './compaction/member-compaction.ts'
import type { LifecycleState } from './lifecycle-state.ts'
import type { Absences } from './membership/absences.ts'
import type { RemovalNotices } from './membership/removal-notices.ts'
import type { NodeOptions } from './options.ts'
import type { RepairScheduler } from './repair-scheduler.ts'
import type { RepairSwitches } from './repair-switches.ts'
import { hintTargetsHere } from './status/bucket-hints.ts'
import { bucketsForPeer } from './status/bucket-listing.ts'
import { sharesHere, type SizeDeps, sizeHere } from './status/bucket-size.ts'
import type { Experiments } from './status/experiments.ts'
import type { TokenComparison } from './status/token-comparison.ts'

interface ReportHandlerDeps extends SizeDeps {
  readonly lifecycle: Pick<LifecycleState, 'hybrid'>
  readonly clusterViewCache: ClusterViewCache
  readonly repairScheduler: RepairScheduler
  readonly experiments: Experiments
  readonly doubtfulSettings: () => readonly Finding[]
  readonly tokenComparison: TokenComparison
  readonly vitals: (withRefused: boolean) => VitalsReply
  readonly callers: () => readonly CallerLoad[]
}

interface NodeHandlerDeps {
  readonly options: Pick<NodeOptions, 'programs' | 'onSentinel'>
  readonly absences: Absences
  readonly removalNotices: RemovalNotices
  readonly compaction: MemberCompaction
  readonly repairSwitches: RepairSwitches
}

/** Registers the requests with which the reports in `status/` poll the members. */
export function registerReportHandlers(requests: PeerRequests, deps: ReportHandlerDeps): void {
  const { options, lifecycle, clusterViewCache, repairScheduler, experiments, doubtfulSettings } = deps
  const { tokenComparison, vitals, callers } = deps
  const nowMs = (): number => msFromHybrid(lifecycle.hybrid.read(options.clock.now()))
  requests.registerGuarded('buckets', () => bucketsForPeer(deps))
  requests.registerGuarded('size', (_from, { bucket }) => sizeHere(deps, bucket, nowMs()))
  requests.registerGuarded('shares', async (_from, asked) => ({
    type: 'shares',
    shares: await sharesHere(deps, asked, nowMs()),
  }))
  requests.register('hint-targets', (_from, { bucket }) => ({
    type: 'hint-targets',
    targets: hintTargetsHere(deps, bucket),
  }))
  requests.register('stalls', () => {
    const findings = [...repairScheduler.stalls, ...experiments.findings, ...doubtfulSettings()]
    return { type: 'stalls', warnings: [], findings }
  })
  // A member answers even while it is not serving clients, so that the operator can see why.
  requests.register('vitals', (_from, { withRefused = false }) => {
    if (clusterViewCache.current() === null) return requests.refuse('not-serving')
    return vitals(withRefused)
  })
  requests.register('callers', () => ({ type: 'callers', callers: callers() }))
  requests.register('tokens', () => ({ type: 'tokens', ...tokenComparison.own }))
}

export function registerNodeHandlers(requests: PeerRequests, deps: NodeHandlerDeps): void {
  const { options, absences, removalNotices, compaction, repairSwitches } = deps
  requests.registerGuarded('absence', (_from, request) => absences.answer(request))
  requests.registerGuarded('removals', (from, { removals }) => {
    removalNotices.receive(from.name, removals)
    return { type: 'removals' }
  })
  requests.register('compaction', (_from, request) => compaction.answer(request))
  requests.register('repair-switches', (_from, request) => {
    repairSwitches.receive(request)
    return { type: 'repair-switches' }
  })
  requests.register('script', (_from, request) => ({
    type: 'script',
    source: options.programs?.answer(request) ?? null,
  }))
  requests.register('sentinel', (from, announcement) => {
    options.onSentinel?.(from.name, announcement)
    return { type: 'sentinel' }
  })
}
