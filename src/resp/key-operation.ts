// Runs steps on one key through `KvService`. An atomic bucket takes them as one command. Reads, and the steps that an
// `lww` bucket allows, become the service's plain operations.

import type { Step, StepResult } from '../core/atomic/steps.ts'
import type { Principal } from '../service/access-control.ts'
import type { KvService } from '../service/kv-service.ts'
import type { Caller, GetResult, KeyRequest, ManyRequest, PutResult } from '../service/requests.ts'
import { errorOf } from './failures.ts'

export type Result = Pick<StepResult, 'status' | 'existed' | 'expiresAtMs' | 'content' | 'sum'>

/** The principal and database that a command runs with. A connection has a new one after each AUTH and SELECT. */
export interface Target {
  readonly principal: Principal
  readonly bucket: string
  readonly caller: Caller
}

const ABSENT: Result = { status: 'absent', existed: false, expiresAtMs: null, content: null, sum: null }
const DONE: Result = { ...ABSENT, status: 'done', existed: true }

export function isRead({ op }: Step): boolean {
  return op === 'get' || op === 'measure'
}

export function requestOf({ principal, bucket, caller }: Target): ManyRequest {
  // A draining connection reads no more input, so every command arrived before.
  return { principal, bucket, caller, arrivedBeforeDrain: true, ignoresContext: true }
}

/** The result answers both `get` and `measure`. */
export async function read(service: KvService, request: KeyRequest): Promise<Result> {
  return resultOfRead(await service.get(request))
}

/** Throws a `ReplyError` for a failure. */
export function resultOfRead(outcome: GetResult): Result {
  if (outcome.type === 'not-found') return ABSENT
  if (outcome.type !== 'found') throw errorOf(outcome)
  const { content = null, expiresAtMs = null } = outcome.versions[0] ?? {}
  return { status: 'done', existed: true, expiresAtMs, content, sum: BigInt(content?.bytes.length ?? 0) }
}

/** Throws a `ReplyError` for a failure. */
export function resultOfPut(outcome: PutResult): Result {
  if (outcome.type !== 'stored') throw errorOf(outcome)
  return DONE
}

export async function runAtomic(
  service: KvService,
  request: KeyRequest,
  steps: readonly Step[],
): Promise<readonly Result[]> {
  const outcome = await service.execute({ ...request, steps })
  if (outcome.type !== 'executed') throw errorOf(outcome)
  return outcome.results
}

/** Runs the steps one after another. The only condition that they may have is `expiring`, which costs a read. */
export async function runLww(
  service: KvService,
  request: KeyRequest,
  steps: readonly Step[],
): Promise<readonly Result[]> {
  const results: Result[] = []
  for (const step of steps) {
    if (isRead(step)) results.push(await read(service, request))
    else if (step.condition === 'expiring' && (await read(service, request)).expiresAtMs === null) results.push(ABSENT)
    else results.push(await write(service, { ...request, expectConflict: 'lww' }, step))
  }
  return results
}

async function write(service: KvService, request: KeyRequest, step: Step): Promise<Result> {
  const { op, content, ttlMs, expiresAtMs } = step
  const expiring = { ...request, ttlMs, expiresAtMs: expiresAtMs ?? undefined }
  // An expiry that has passed while the step waited means that the key is gone.
  const isGone = op === 'delete' || (expiresAtMs !== null && expiresAtMs <= Date.now() + 1)
  const outcome = await (isGone
    ? service.delete(request)
    : content === null
      ? service.touch(expiring)
      : service.put({ ...expiring, content }))
  switch (outcome.type) {
    case 'deleted':
      return { ...DONE, existed: (outcome.receipt.superseded ?? 0) > 0 }
    case 'stored':
    case 'touched':
      return DONE
    case 'not-found':
      return ABSENT
    default:
      throw errorOf(outcome)
  }
}
