// Describes the losses that the operator has not accepted yet (cluster/disks/loss-table.ts).

import { type Finding, finding } from '../../../core/findings.ts'
import { replicationOf } from '../../../core/ring/partition.ts'
import { partitionsOf } from '../../../dynamo/cluster/disks/loss-table.ts'
import type { Loss } from '../../../support/protocol/loss-messages.ts'
import type { LossStatus } from '../../../support/schemas/status.ts'

export function lossStatus(loss: Loss): LossStatus {
  const partitions = partitionsOf(loss)
  return {
    member: loss.member,
    cause: loss.cause,
    foundAt: new Date(loss.foundAtMs).toJSON() ?? '',
    partitions: partitions.length,
    replicationFactors: [...new Set(partitions.map(replicationOf))].sort((a, b) => a - b),
  }
}

export function lossFinding({ member, cause, foundAt, partitions, replicationFactors }: LossStatus): Finding {
  const lost = (what: string, advice: string): Finding =>
    finding(
      'keys-lost',
      `Keys may be lost: ${what}.`,
      `${advice} Over HTTP, POST /v1/repair/accept-loss accepts the loss.`,
      [member],
    )
  const where = `${partitions} ${partitions === 1 ? 'partition' : 'partitions'} with n=${replicationFactors.join(' or n=')}`
  if (cause !== 'damage') {
    const event = cause === 'removal' ? 'was removed by force' : 'started with an empty directory'
    return lost(
      `${member} ${event} at ${foundAt}, and ${where} had no other copy`,
      'Restore a backup from before that time, and then run quorate repair --accept-loss.',
    )
  }
  const effect =
    partitions === 0
      ? 'it was started with --accept-loss'
      : `${where} had no intact replica. A key that is not found there gets the error value-lost`
  return lost(
    `the data of ${member} was found damaged at ${foundAt}, and ${effect}`,
    "Restore a backup, and then run quorate repair --accept-loss. Values that the damage has rolled back need restore --overwrite, which also undoes later writes to the backup's keys.",
  )
}
