// Checks the second part of G18: a lease holder never overwrites a write or DELETE that followed the grant. In `lww` the
// timestamps decide that, so the check uses what the lease write's coordinator sent, whether or not a read has shown it.

import { msFromHybrid } from '../../../core/causality/hybrid-clock.ts'
import type { Lease } from '../../../core/causality/lease-token.ts'
import type { KeyHistory, WriteRecord } from '../../evidence/history.ts'
import type { World } from '../../world.ts'
import { expirySlackMs } from '../causality/expiry.ts'
import { describe } from '../inclusion.ts'
import { lossOf } from '../excuses.ts'

export interface Grant {
  readonly lease: Lease
  /** When the holder received it, in simulated time. */
  readonly at: number
}

export function checkLeaseWrite(world: World, key: KeyHistory, { lease, at }: Grant, leaseWrite: WriteRecord): void {
  if (leaseWrite.fate === 'void' || leaseWrite.attempts.size === 0) return
  if (!world.violations.judges('G18 lease writes', lossOf(world), world.clockStepsMs > 0 && 'a clock had stepped'))
    return
  // The version that the grant saw may be so recent that a later write from a slower clock has already lost to it.
  const followsRecent = msFromHybrid(lease.writeTimestamp) > lease.grantedAtMs - expirySlackMs(world)
  for (const write of key.writes) {
    const ack = write.strictAck
    if (write.isLeaseWrite || !ack || write.startedAt < at || ack.timestamp > leaseWrite.timestamp) continue
    if (followsRecent && ack.timestamp <= lease.writeTimestamp) continue
    world.violations.add(
      'G18',
      `the lease write ${describe(leaseWrite)} of ${key.name} overwrites ${describe(write)}, which followed the grant at ${at.toFixed(1)}`,
    )
  }
}
