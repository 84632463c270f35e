// Turns an operation on an atomic key into a step, and the step's result into one of the outcomes in
// `coordinator/operations.ts`. An operation means the same alone and in a transaction.

import type {
  Deleted,
  Failure,
  Found,
  Incremented,
  NotFound,
  Precondition,
  Stored,
  Touched,
} from '../../dynamo/coordinator/operations.ts'
import type { Checked, KeyOperation } from './model/operations.ts'
import { defaultLifetimeMs } from '../../dynamo/coordinator/plan.ts'
import { BALLOT_MAX } from './model/paxos.ts'
import { GET, type Step, type StepResult, type Value } from '../key-commands/model/steps.ts'
import { EMPTY_CONTEXT } from '../../core/causality/context-token.ts'
import { type Dot, formatDot, parseDot } from '../../core/causality/dot.ts'
import { hybridFromMs } from '../../core/causality/hybrid-clock.ts'
import type { Content, Version } from '../../core/causality/version.ts'
import type { BucketSettings } from '../../core/membership/bucket-settings.ts'
import { idempotencyTokenOf, writeNumberIn } from '../../dynamo/coordinator/at-most-once/idempotency.ts'
import type { Random } from '../../support/ports/random.ts'
import type { CommandToken } from './model/result-window.ts'

export type Diagnostics = Pick<Failure, 'receipt' | 'explain'>

interface Successes {
  get: Found | NotFound
  check: Checked
  put: Stored
  delete: Deleted
  touch: Touched | NotFound
  increment: Incremented
}

export type Op = KeyOperation['op']
export type OutcomeOf<Of extends Op> = Successes[Of] | Failure

type Fields = Omit<KeyOperation, 'op'>

/** Converts an operation to a step. `settings` give the TTL of a value that is written without one. */
export function stepOf(op: Op, fields: Fields, settings: BucketSettings, random: Random): Step {
  const { content = null, by = null, expiresAtMs = null } = fields
  const { condition, versions } = conditionOf(fields.precondition) ?? GET
  const takesTtl = expiresAtMs === null && (op === 'put' || op === 'touch' || op === 'increment')
  const ttlMs = takesTtl ? ttlOf(fields, settings, random) : null
  const step: Step = { op: stepOpOf(op, fields), condition, versions, content, ttlMs, expiresAtMs, by }
  const { combines } = fields
  return combines !== undefined && (op === 'put' || op === 'increment') ? { ...step, combines } : step
}

function stepOpOf(op: Op, { keepsTtl, precondition }: Fields): Step['op'] {
  if (op === 'check') return 'strlen'
  return op === 'put' && keepsTtl && precondition?.type !== 'none' ? 'replace' : op
}

function ttlOf({ ttlMs }: Fields, settings: BucketSettings, random: Random): number | null {
  const lifetimeMs = ttlMs === undefined ? defaultLifetimeMs(settings, random) : ttlMs
  return lifetimeMs === null ? null : Math.ceil(lifetimeMs)
}

export function outcomeOf<Of extends Op>(
  op: Of,
  fields: Fields,
  result: StepResult,
  diagnostics: Diagnostics,
): OutcomeOf<Of> {
  if (result.status !== 'unmet') return OUTCOMES[op](result, diagnostics, fields)
  return { type: 'precondition-failed', etag: result.version === 0 ? null : etagOf(result), ...diagnostics }
}

const OUTCOMES: {
  readonly [Of in Op]: (result: StepResult, diagnostics: Diagnostics, fields: Fields) => OutcomeOf<Of>
} = {
  get: (result, diagnostics) => {
    if (result.content === null) return notFound(result, diagnostics)
    const versions = [versionOf(result, result.content)]
    const { revision } = result
    return { type: 'found', versions, context: EMPTY_CONTEXT, etag: etagOf(result), revision, ...diagnostics }
  },
  check: (result, diagnostics) => ({ type: 'checked', etag: result.existed ? etagOf(result) : null, ...diagnostics }),
  put: (result, diagnostics, { content, ignoresContext, returnRepresentation }) => {
    const stored = {
      type: 'stored',
      created: !result.existed,
      context: EMPTY_CONTEXT,
      version: dotOf(result.version),
      siblings: 1,
      etag: ignoresContext ? null : etagOf(result),
      revision: result.revision,
      receipt: diagnostics.receipt,
    } as const
    if (diagnostics.explain === undefined && !returnRepresentation) return stored
    if (!returnRepresentation || !content) return { ...stored, ...diagnostics }
    return { ...stored, ...diagnostics, representation: [versionOf(result, content)] }
  },
  delete: ({ existed, revision }, diagnostics) => ({
    type: 'deleted',
    version: existed ? dotOf(revision) : null,
    context: null,
    ...(existed && { revision }),
    ...diagnostics,
    receipt: { ...diagnostics.receipt, superseded: Number(existed) },
  }),
  touch: (result, diagnostics) => {
    if (result.status === 'absent') return notFound(result, diagnostics)
    const { revision, expiresAtMs } = result
    const version = dotOf(revision)
    const etag = etagOf(result)
    return { type: 'touched', version, etag, expiresAtMs, context: EMPTY_CONTEXT, revision, ...diagnostics }
  },
  increment: (result, diagnostics) => {
    const { status, sum, revision, expiresAtMs } = result
    if (sum === null) return { type: status === 'overflow' ? 'integer-overflow' : 'not-an-integer', ...diagnostics }
    return { type: 'incremented', value: sum, etag: etagOf(result), expiresAtMs, revision, ...diagnostics }
  },
}

function notFound({ writtenAtMs }: StepResult, diagnostics: Diagnostics): NotFound {
  return { type: 'not-found', context: null, removedAtMs: writtenAtMs || undefined, ...diagnostics }
}

/** The actor in the version ids that clients see. The counter of that dot is the revision that wrote the value. */
const ACTOR = '0000000000000000'

function dotOf(revision: number): Dot {
  return { actor: ACTOR, counter: revision }
}

export function etagOf({ version }: Pick<StepResult, 'version'>): string {
  return formatDot(dotOf(version))
}

export function versionOf({ version, writtenAtMs, expiresAtMs }: Omit<Value, 'content'>, content: Content): Version {
  return { dot: dotOf(version), timestamp: hybridFromMs(writtenAtMs), expiresAtMs, token: null, content }
}

function conditionOf(precondition: Precondition | undefined): Pick<Step, 'condition' | 'versions'> | undefined {
  if (precondition === undefined) return undefined
  if (precondition.type === 'none') return { condition: 'absent', versions: [] }
  if (precondition.etags === '*') return { condition: 'exists', versions: [] }
  const versions = precondition.etags.flatMap((etag) => {
    const dot = parseDot(etag)
    return dot?.actor === ACTOR && dot.counter <= BALLOT_MAX ? [dot.counter] : []
  })
  return { condition: 'version', versions }
}

/** The idempotency token of a write in an atomic bucket. */
export function commandTokenOf(bucket: string, key: string, idempotencyKey: string, content: Content): CommandToken {
  const { id, fingerprint } = idempotencyTokenOf(bucket, key, idempotencyKey, content)
  return { id, fingerprint, write: writeNumberIn(idempotencyKey) }
}
