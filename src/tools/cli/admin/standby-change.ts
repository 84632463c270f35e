// Reports how far a change of `standby` has come. A failover cannot wait for members, so the change is kept in any case,
// and the exit status says whether it has stopped the other writer (`core/quorum/other-writer.ts`).

import { type BucketSettings, withDefaults } from '../../../core/membership/bucket-settings.ts'
import { effectiveQuorum } from '../../../core/quorum/level.ts'
import { quorumOfOtherWriter } from '../../../core/quorum/other-writer.ts'
import type { Answer } from '../../command/answers.ts'
import { BODY, type ShownSettings } from '../../command/bodies.ts'
import { CommandError, EXIT } from '../../command/exit-status.ts'
import { escapeText, quote } from '../../command/text.ts'
import type { ClusterStatus } from '../../../support/schemas/status.ts'
import type { NodeClient } from '../connection/node-client.ts'
import { type CommandIo, warn } from '../terminal/command-io.ts'

interface StandbyChange {
  readonly bucket: string
  /** The node's answer to the change, and the settings in it. */
  readonly answer: Answer
  readonly settings: ShownSettings
}

/** Names the absent members, and throws if the others are too few. */
export async function reportStandbyChange(node: NodeClient, io: CommandIo, change: StandbyChange): Promise<void> {
  const cluster = await node.lookUp('/v1/cluster', BODY.cluster)
  const absent = cluster === null ? [] : absentMembersOf(cluster)
  if (absent.length > 0)
    warn(
      io,
      `these members are absent, and keep the earlier value of standby until they are back: ${escapeText(absent.join(', '))}`,
    )
  const settings = withDefaults(change.settings)
  const verdict = change.answer.headers.get('quorate-other-writer')
  if (verdict === undefined ? isSurelyStopped(settings, cluster) : verdict === 'stopped') return
  const danger = settings.standby
    ? 'clients may still write through the others. Stop the applications yourself before the last run of the mirror'
    : 'a mirror may still write through the others, and replace what clients write. Stop the mirror yourself before you switch the applications'
  throw new CommandError(
    `${quote(change.bucket)} now has standby=${settings.standby} on this node, but too few members have confirmed that, so ${danger}, or repeat this command when the absent members are back`,
    EXIT.quorumNotMet,
  )
}

function absentMembersOf({ members }: ClusterStatus): string[] {
  return members.filter(({ reachableFrom }) => reachableFrom !== 'here').map(({ name }) => name)
}

/**
 * Judges an answer without a verdict, such as that to a token without `admin` which repeats the present value. It
 * assumes the worst placement, in which some partition has all absent members as its replicas.
 */
function isSurelyStopped(settings: BucketSettings, cluster: ClusterStatus | null): boolean {
  if (cluster === null) return false
  const replicas = Math.min(settings.n, cluster.members.length)
  return absentMembersOf(cluster).length < effectiveQuorum(quorumOfOtherWriter(settings).w, replicas)
}
