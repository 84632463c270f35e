// Refuses `?n=` unless it is the bucket's N. R and W are options of a request, so a client may take N for one too, and
// would then believe that its value has more copies than it does.

import type { FastifyRequest } from 'fastify'
import type { NodeApi } from '../node/api.ts'
import { areNames, namesOfTarget } from './key-target.ts'
import { adviceOnN, meansN } from './misspellings.ts'
import { Refusal } from './problems.ts'
import { quoted } from './wording.ts'

/** Null also for a request that is not for a key. */
export function refusalOfOtherN(node: NodeApi, { query, url }: FastifyRequest): Refusal | null {
  const parameters = query as Readonly<Record<string, unknown>>
  for (const parameter in parameters) {
    if (!meansN(parameter)) continue
    const names = namesOfTarget(url)
    // The route reports a bad name, or a node that is not ready.
    if (names === null || !areNames(names) || !node.readiness().ready) return null
    const { n } = node.getBucket(names.bucket).settings
    const given = parameters[parameter]
    if (given === String(n)) continue
    const detail = `this bucket's n is ${n} (got ${quoted(given)}); ${adviceOnN(names.bucket, given)}`
    return new Refusal('bad-query', detail, { fields: { parameter } })
  }
  return null
}
