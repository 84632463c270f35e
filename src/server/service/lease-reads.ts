// Runs a lease read, which alternates between reading the key and waiting for the client that holds its lease. Only
// the reads pass admission control, so a waiting caller holds no slot, and its wait does not count as time in a queue.

import type { Tenant } from '../../support/tenant-shares.ts'
import type { LeaseReadRequest, LeaseReadResult, Rejected } from './requests.ts'

export interface LeaseReadSteps {
  readonly tenant: Tenant
  readonly attempt: (request: LeaseReadRequest) => Promise<LeaseReadResult>
  readonly release: (token: string) => Promise<unknown>
  /** Null unless the node has begun to drain, or cannot serve for another reason. */
  readonly checkReady: () => Rejected | null
}

export async function readAndWait(request: LeaseReadRequest, steps: LeaseReadSteps): Promise<LeaseReadResult> {
  let result = await steps.attempt(request)
  let signal: AbortSignal | undefined
  while (result.type === 'not-found' && result.lease.wait && request.beginWaiting) {
    signal ??= request.beginWaiting()
    const timeoutMs = await result.lease.wait(signal, steps.tenant)
    if (timeoutMs === 0 || signal.aborted) break
    const rejection = steps.checkReady()
    if (rejection !== null) return rejection
    const next = await steps.attempt({ ...request, timeoutMs, deadlineMs: undefined })
    // The remaining time may have been too short for a read. The earlier miss is still a valid answer.
    if (next.type === 'quorum-not-met') break
    if (signal.aborted && 'lease' in next && next.lease.token !== undefined) {
      await steps.release(next.lease.token)
      break
    }
    result = next
  }
  return result
}
