// Refuses `?n=` unless it is the bucket's N. R and W are options of a request, so a client may take N for one too, and
// would then believe that its value has more copies than it does.

import type { FastifyRequest } from 'fastify'
import type { NodeApi } from '../../node/node.ts'
import { checkNames } from '../../service/checks.ts'
import { adviceOnN, letters } from '../errors/misspellings.ts'
import { Refusal } from '../errors/problems.ts'
import { quoted } from '../errors/wording.ts'

/** `bucketsOf` returns the buckets of the request's keys. It is called only if the query names an N. */
export function refuseOtherN<Request extends Pick<FastifyRequest, 'query'>>(
  node: NodeApi,
  request: Request,
  bucketsOf: (request: Request) => readonly string[],
): void {
  const query = request.query as Readonly<Record<string, unknown>>
  let asked: { readonly parameter: string; readonly given: unknown }[] | null = null
  for (const parameter in query)
    if (letters(parameter) === 'n') (asked ??= []).push({ parameter, given: query[parameter] })
  // The service reports a node that is not ready, or a bad name.
  if (asked === null || !node.readiness().ready) return
  for (const bucket of new Set(bucketsOf(request))) {
    if (checkNames(bucket) !== null) continue
    const { n } = node.getBucket(bucket).settings
    const other = asked.find(({ given }) => given !== String(n))
    if (other === undefined) continue
    const detail = `the bucket ${quoted(bucket)} has n=${n} (got ${quoted(other.given)}); ${adviceOnN(bucket, other.given)}`
    throw new Refusal('bad-query', detail, { fields: { parameter: other.parameter } })
  }
}

export function bucketInPath({ params }: { readonly params: { readonly bucket: string } }): string[] {
  return [params.bucket]
}
