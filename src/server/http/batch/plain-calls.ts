// Hands the plain reads and puts of a batch to the service together, as the items of one call, so that they are
// authorized, admitted and planned once. An operation is plain if it has no precondition, idempotency key, lease token
// or content encoding, and no context other than `latest`. Plain operations that start together share a call if they
// differ only in their key, value and TTL (`ITEM_FIELDS`).
//
// Invariant: a plain operation has the result that it would have had in a call of its own.

import type { KvService } from '../../service/kv-service.ts'
import type { RequestOf, ResultOf } from '../../service/requests.ts'
import type { ParsedRequest } from './fields.ts'

type Method = 'get' | 'put' | 'delete' | 'touch' | 'increment'

interface Group {
  readonly requests: [ParsedRequest, ...ParsedRequest[]]
  /** How many properties each of them has. */
  readonly propertyCount: number
  readonly results: Pick<PromiseWithResolvers<never>, 'resolve' | 'reject'>[]
}

export class PlainCalls {
  readonly #service: KvService
  /** By method, the last group that has not started. */
  readonly #open = new Map<Method, Group>()

  constructor(service: KvService) {
    this.#service = service
  }

  /** Like `KvService.call`. */
  call<M extends Method>(method: M, request: RequestOf<M>): Promise<ResultOf<M>> {
    if ((method !== 'get' && method !== 'put') || !isPlain(request)) return this.#service.call(method, request)
    return new Promise((resolve, reject) => {
      const open = this.#open.get(method)
      if (open !== undefined && differOnlyAsItems(open, request)) {
        open.requests.push(request)
        open.results.push({ resolve, reject })
        return
      }
      const group: Group = {
        requests: [request],
        propertyCount: Object.keys(request).length,
        results: [{ resolve, reject }],
      }
      this.#open.set(method, group)
      void Promise.resolve().then(() => this.#start(method, group))
    })
  }

  #start(method: Method, group: Group): void {
    const { requests, results } = group
    if (this.#open.get(method) === group) this.#open.delete(method)
    try {
      this.#service.run(method, requests.length === 1 ? requests[0] : { ...requests[0], items: requests }, {
        resolve: (result, at = 0) => results[at]?.resolve(result as never),
        reject: (error, at = 0) => results[at]?.reject(error),
      })
    } catch (error) {
      for (const { reject } of results) reject(error)
    }
  }
}

function isPlain({ context, precondition, idempotencyKey, leaseToken, contentEncoding }: ParsedRequest): boolean {
  const isForOneKey = (precondition ?? idempotencyKey ?? leaseToken ?? contentEncoding) !== undefined
  return !isForOneKey && (context === undefined || context === 'latest')
}

/** A request has no property for an option that is handed down and absent, so the count finds one that `other` lacks. */
function differOnlyAsItems({ requests: [first], propertyCount }: Group, other: ParsedRequest): boolean {
  let count = 0
  let name: keyof ParsedRequest
  for (name in other) {
    if (other[name] !== first[name] && !ITEM_FIELDS.has(name)) return false
    count++
  }
  return count === propertyCount
}

const ITEM_FIELDS: ReadonlySet<string> = new Set(['key', 'content', 'ttlMs'])
