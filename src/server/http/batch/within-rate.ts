// Decodes the batch of a token with a rate. Only the body shows whether a batch is large, and whether it renews or
// releases a lock, which passes even beyond the rate.

import type { FastifyReply, FastifyRequest } from 'fastify'
import type { NodeApi } from '../../node/node.ts'
import type { KvService } from '../../service/kv-service.ts'
import { isLarge, type RatedCall, type TokenRate } from '../../service/token-rate.ts'
import { heldRefusal, keepsLock, passesWithBody, passRate, refusalOfRate } from '../guards/rate.ts'
import type { ParsedRequest } from './fields.ts'
import { chainsOf, type Entry, operationsOf, type ValidEntry } from './operations.ts'
import { problemResult } from './results.ts'

type Parts = { readonly node: NodeApi; readonly service: KvService }

/** The most renewals of a batch that pass beyond the rate. The Node client sends the others alone. */
const RENEWALS_MAX = 16

/** Decodes and parses the batch. It returns no entries if `isWanted` rejects the decoded body. */
type Decode = (isWanted: (body: unknown) => boolean) => Promise<readonly Entry[]>

/** Returns the entries, of which those beyond the rate are refusals. Rejects with a `Refusal` if none may run. */
export async function entriesWithinRate(
  parts: Parts,
  rate: TokenRate,
  reply: FastifyReply,
  decode: Decode,
): Promise<readonly Entry[]> {
  const { request } = reply
  const bytes = Buffer.isBuffer(request.body) ? request.body.length : 0
  let call: RatedCall = { kind: 'keys', bytes }
  const mayKeepLock =
    !isLarge(call) && ('if-match' in request.headers || (bytes > 0 && (request.body as Buffer).includes('ifMatch')))
  // Parsing costs more than decoding, and a refusal must stay cheap.
  const isWanted = (): boolean => passesWithBody(rate, request, call) || mayKeepLock
  const isStillWanted = (body: unknown): boolean => {
    call = { ...call, keys: operationsOf(body).length }
    return isWanted()
  }
  const entries = isWanted() ? await decode(isStillWanted) : []
  if (request.principal.pass !== undefined) return entries
  // The operations on one key depend on their order, so they pass or are refused together.
  const kept = new Set<Entry>()
  for (const chain of chainsOf(entries)) {
    const fits = kept.size + chain.length <= RENEWALS_MAX
    if (fits && chain.every((one) => isOfLock(parts, one, request))) for (const one of chain) kept.add(one)
  }
  if (kept.size === 0) throw await heldRefusal(parts, rate, request, call)
  request.reserveBody?.(-Infinity)
  await passRate(parts, rate, request, reply, { kind: 'renewal', keys: kept.size })
  if (kept.size === entries.length) return entries
  const refusal = problemResult(refusalOfRate(parts, rate, request, call))
  return entries.map((one) => (kept.has(one) ? one : { ...one, operation: null, refusal }))
}

function isOfLock(parts: Parts, { kind, operation }: ValidEntry, { principal }: FastifyRequest): boolean {
  const { bucket, precondition }: ParsedRequest = operation.request
  // Otherwise the answer would reveal the mode of a bucket that the token may not see.
  if (!parts.service.access.allows(principal, 'write', bucket)) return false
  return keepsLock(parts, kind.name, bucket, precondition?.type === 'match' && precondition.etags !== '*')
}
