// Lets a write keep the expiry that its read has found, for `keepTtl`. That time is on the nodes' clocks, so it is sent back
// unchanged: as a TTL, it would move with every write, by the request's delay and by the error of the client's clock.
//
// A node refuses a time that has passed. The key has then expired since the read, and the caller reads it again.

import { QuorateError } from '../errors/errors.ts'
import type { Failure, Operation } from '../operations.ts'

export type Expiry = Pick<Operation, 'ttlMs' | 'expiresAtMs' | 'isExpiryKept'>

export function keptExpiry(expiresAt: Date | null): Expiry {
  if (expiresAt === null) return { ttlMs: null, expiresAtMs: undefined }
  return { ttlMs: undefined, expiresAtMs: expiresAt.getTime(), isExpiryKept: true }
}

/** Matches the refusal of an expiry by releases up to 0.7.0, which do not send the field `invalid`. */
const OLDER_REFUSAL = /^(?:operation \d+: )?the expiry must be in the future/

export function refusesExpiry({ code, problem }: Failure | QuorateError): boolean {
  if (code !== 'bad-request' || problem === undefined) return false
  return problem['invalid'] === 'expiry' || OLDER_REFUSAL.test(String(problem['detail']))
}

/** Whether nothing was written because the expiry that one of `writes` keeps has passed. */
export function hasKeptExpiryPassed(error: unknown, writes: readonly Expiry[]): boolean {
  const isRefusal = error instanceof QuorateError && error.outcome === 'not-applied' && refusesExpiry(error)
  return isRefusal && writes.some(({ isExpiryKept }) => isExpiryKept === true)
}
