// Short descriptions of client requests and outcomes, for traces, shrunk scenarios and the history hash.

import type { Dot } from '../../core/causality/dot.ts'
import { isExpiryMarker } from '../../core/causality/expiry-marker.ts'
import { isReferenced } from '../../core/causality/value-ref.ts'
import type { Version } from '../../core/causality/version.ts'
import type { CausalContext } from '../../core/causality/context-token.ts'
import type {
  DeleteOptions,
  DeleteOutcome,
  GetOptions,
  GetOutcome,
  ListOutcome,
  PutOptions,
  PutOutcome,
  Receipt,
  TouchOutcome,
} from '../../dynamo/coordinator/operations.ts'
import { claimOf } from '../clients/values.ts'

/** The prefix of replay commands. */
export const SIMULATE = 'npm run simulate --'

/** Enough digits to tell actors apart. */
const ACTOR_DIGITS = 4

export function describeOptions(options: PutOptions | GetOptions | DeleteOptions): string {
  const words: string[] = []
  const { context } = options
  if (context !== undefined) words.push(context === 'latest' ? 'on latest' : `on ${context.seen.toString()}`)
  if ('precondition' in options && options.precondition) words.push(`if ${options.precondition.type}`)
  if ('idempotencyKey' in options && options.idempotencyKey !== undefined) words.push('idempotent')
  if ('ttlMs' in options && options.ttlMs !== undefined) words.push(`for ${options.ttlMs} ms`)
  if ('timestamp' in options) words.push('backdated')
  if (options.ignoresContext) words.push('as an item')
  if (options.r !== undefined) words.push(`r=${options.r}`)
  if (options.w !== undefined) words.push(`w=${options.w}`)
  if (options.sloppy !== undefined) words.push(options.sloppy ? 'sloppy' : 'not sloppy')
  return words.map((word) => ` ${word}`).join('')
}

export function describeOutcome(
  outcome: PutOutcome | GetOutcome | DeleteOutcome | TouchOutcome | ListOutcome | null,
): string {
  if (outcome === null) return 'no answer'
  switch (outcome.type) {
    case 'found':
      return `found ${outcome.versions.map(describeVersion).join(' and ')}${knowing(outcome.context)}${receiptOf(outcome)}`
    case 'not-found':
      return `not found${knowing(outcome.context)}${receiptOf(outcome)}`
    case 'stored':
      return `${outcome.created ? 'created' : 'replaced'} as ${describeDot(outcome.version)}, siblings ${outcome.siblings}${knowing(outcome.context)}${receiptOf(outcome)}`
    case 'deleted':
      return `deleted${outcome.version ? ` as ${describeDot(outcome.version)}` : ' nothing'}${knowing(outcome.context)}${receiptOf(outcome)}`
    case 'touched':
      return `touched as ${describeDot(outcome.version)}${knowing(outcome.context)}${receiptOf(outcome)}`
    case 'page':
      return `${outcome.keys.join(' ')}${outcome.more ? ' …' : ''}`
    case 'quorum-not-met': {
      const { required, acknowledged, type } = outcome
      if ('partition' in outcome) return `${type}: ${acknowledged} of ${required}`
      const answers = outcome.replicas.map(({ node, answer }) => `${node} ${answer}`).join(', ')
      return `${type}: ${acknowledged} of ${required}, ${outcome.outcome}; ${answers}`
    }
    default:
      // Other failures contain no values or contexts.
      return JSON.stringify(outcome, (name, value: unknown) =>
        name === 'explain' || name === 'diagnosis' ? undefined : value,
      )
  }
}

function describeDot({ actor, counter }: Dot): string {
  return `${actor.slice(-ACTOR_DIGITS)}:${counter}`
}

export function describeVersion(version: Version): string {
  const { dot, content, expiresAtMs, touch } = version
  if (isExpiryMarker(version)) return `expiry marker (${describeDot(dot)})`
  if (content === null) return `tombstone (${describeDot(dot)})`
  if (isReferenced(version)) return `lost value (${describeDot(dot)})`
  const write = content.meta.find(([name]) => name === 'write')?.[1] ?? claimOf(content.bytes)?.writeId ?? '?'
  return `${write}${touch ? ' touched' : ''} (${describeDot(dot)}, ${content.bytes.length} bytes${expiresAtMs === null ? '' : `, until ${expiresAtMs}`})`
}

function knowing(context: CausalContext | null): string {
  if (context === null) return ''
  return `, knows ${context.seen.toString()}`
}

function receiptOf({ receipt }: { readonly receipt: Receipt }): string {
  const { guarantee, replied, required, n, hinted, durable, cachedMs } = receipt
  if (cachedMs !== undefined) return `; cached for ${cachedMs} ms`
  return `; ${guarantee}, ${replied} of ${n} (${required} asked${hinted > 0 ? `, ${hinted} hinted` : ''}${durable > 0 ? `, ${durable} durable` : ''})`
}

export function describeError(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message).split('\n').slice(0, 4).join(' | ') : String(error)
}

export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}
