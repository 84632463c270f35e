// The report of the cluster's heaviest callers.

import { Type } from 'typebox'
import { count, number, orNull, rows, type Shape, text, texts } from './parts.ts'

export const CallersJson = Type.Object({
  callers: rows(
    {
      tokenName: orNull(text(), 'Null if the node asks for no token.'),
      address: orNull(
        text(),
        'The network address from which the connections come. Behind a proxy, it is the proxy’s.',
      ),
      bucket: text(),
      operationsPerSecond: number('Each operation of a batch or a transaction counts.'),
      bytesPerSecond: count('The values that were written or read, and the keys that were listed.'),
      refusedPerSecond: number('The requests that were refused for the token’s rate.'),
      share: number(
        'Its part of the estimated cost of all callers, from 0 to 1. A read, a listed key and 4 KiB cost the same, and writes three times as much.',
      ),
    },
    'Heaviest first, by their estimated cost.',
  ),
  unreported: texts('Members whose callers are not counted, because they did not answer.'),
})

export type CallerReport = Shape<typeof CallersJson>
