// The token of a PUT with an idempotency key, for tests that build versions themselves.

import { type LastingToken, lastingTokenOf } from '../../../src/core/at-most-once/tokens.ts'

export function keyedToken(id: string, contextTimestamp = 0): LastingToken {
  return lastingTokenOf({ kind: 'keyed', id, fingerprint: '11111111' }, contextTimestamp, false)
}
