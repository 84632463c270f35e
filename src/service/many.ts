// Runs several plain reads or writes of one bucket as one admitted call of the coordinator.
//
// Invariant: each operation has the result that it would have alone. If anything is wrong with the call, or the
// coordinator leaves a key out, the operation runs alone with a new timeout, and any error is reported from there.

import type { GetOutcome, PutManyOptions, PutOutcome } from '../coordinator/operations.ts'
import type { AccessControl } from './access-control.ts'
import { checkKey } from './checks.ts'
import type { CoordinatorGuard, Grant } from './coordinator-guard.ts'
import { MANY_KEYS_MAX, OPERATION_TIMEOUT_MS, SMALL_VALUE_BYTES } from './limits.ts'
import type { GetResult, KeyRequest, ManyRequest, PutRequest, PutResult, Rejected } from './requests.ts'
import type { BucketPermission } from './scopes.ts'

export type PutEntry = PutManyOptions['entries'][number]
export type PutManyRequest = ManyRequest & Pick<KeyRequest, 'expectConflict'>

/** The parts of `KvService` that single operations use too. */
export interface ManyDeps {
  readonly access: AccessControl
  readonly guard: CoordinatorGuard
  readonly admit: (request: ManyRequest) => Rejected | null
  readonly checkValue: (bucket: string, entry: PutEntry) => Rejected | null
  readonly get: (request: KeyRequest) => Promise<GetResult>
  readonly put: (request: PutRequest) => Promise<PutResult>
  readonly readResult: (request: ManyRequest, key: string, outcome: GetOutcome) => GetResult
  readonly putResult: (request: ManyRequest, key: string, outcome: PutOutcome) => PutResult
}

export async function getMany(deps: ManyDeps, request: ManyRequest, keys: readonly string[]): Promise<GetResult[]> {
  const grant = keys.some((key) => checkKey(key)) ? null : grantFor(deps, request, 'read', keys.length)
  const many = await grant?.call('getMany', { bucket: request.bucket, keys, timeoutMs: OPERATION_TIMEOUT_MS })
  if (many?.type === 'rejected') return keys.map(() => many)
  const times = many?.outcomes.length ? 0 : 1
  return allOf(
    keys.map((key, at) => {
      const outcome = many?.outcomes[at]
      return outcome ? deps.readResult(request, key, outcome) : deps.get({ ...request, key, times })
    }),
  )
}

export async function putMany(
  deps: ManyDeps,
  request: PutManyRequest,
  entries: readonly PutEntry[],
): Promise<PutResult[]> {
  const { bucket, expectConflict } = request
  const grant = grantFor(deps, request, 'write', entries.length)
  const isPlain = (entry: PutEntry): boolean =>
    entry.content.bytes.length <= SMALL_VALUE_BYTES && !(checkKey(entry.key) ?? deps.checkValue(bucket, entry))
  const isValid = grant !== null && entries.every(isPlain)
  const options = { bucket, entries, timeoutMs: OPERATION_TIMEOUT_MS, ...(expectConflict && { expectConflict }) }
  const many = isValid ? await grant.call('putMany', options) : null
  if (many?.type === 'rejected') return entries.map(() => many)
  return allOf(
    entries.map((entry, at) => {
      const outcome = many?.outcomes[at]
      return outcome ? deps.putResult(request, entry.key, outcome) : deps.put({ ...request, ...entry })
    }),
  )
}

function grantFor(deps: ManyDeps, request: ManyRequest, permission: BucketPermission, count: number): Grant | null {
  if (count > MANY_KEYS_MAX || !deps.access.allows(request.principal, permission, request.bucket)) return null
  const grant = deps.admit(request) ?? deps.guard.authorize(request, permission, 'many')
  return grant.type === 'granted' ? grant : null
}

/** Like `Promise.all`, without a promise for each result that is there already. */
function allOf<Result>(results: (Result | Promise<Result>)[]): Result[] | Promise<Result[]> {
  return results.some((result) => result instanceof Promise) ? Promise.all(results) : (results as Result[])
}
