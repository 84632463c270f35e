// Reads the part of a request that every operation on a key has in common. A batch uses it for its defaults.

import type { FastifyRequest } from 'fastify'
import type { KeyRequest } from '../service/requests.ts'
import { arrivedBeforeDrain, callerOf } from './incoming-request.ts'
import {
  type OptionQuery,
  readContextToken,
  readDeadlineMs,
  readExpectConflict,
  readFlag,
  readLevel,
  readSloppy,
  readTimeoutMs,
  readTrace,
} from './request-headers.ts'

interface OptionSource extends Pick<FastifyRequest, 'principal' | 'raw'> {
  readonly query: OptionQuery & { readonly explain?: Parameters<typeof readFlag>[1] }
}

export function readCommonOptions({ principal, raw, query }: OptionSource): Omit<KeyRequest, 'bucket' | 'key'> {
  const { headers } = raw
  return {
    principal,
    caller: callerOf(raw),
    arrivedBeforeDrain: arrivedBeforeDrain(raw),
    timeoutMs: readTimeoutMs(headers, query),
    deadlineMs: readDeadlineMs(headers),
    trace: readTrace(headers),
    r: readLevel(headers, 'quorate-r', query),
    w: readLevel(headers, 'quorate-w', query),
    sloppy: readSloppy(headers, query),
    explain: readFlag('explain', query.explain, 'bad-query'),
    expectConflict: readExpectConflict(headers),
    context: readContextToken(headers),
  }
}
