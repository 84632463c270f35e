// Writes one line that says who made a call and how it ended. Calls that need `admin`, calls that delete many keys,
// refused calls and slow ones get a line. A line never holds a token or a key. Many keys that are deleted in any
// other way share a line (`deletion-counts.ts`).
//
// Each kind of line has a budget per token, and clients without a valid token share one. A flood of refusals therefore
// hides neither an administrative call nor another token's refusal.

import type { Logger } from '../../support/telemetry/log.ts'
import { DeletionCounts, type DeletionCountsDeps } from './deletion-counts.ts'
import { BUCKET_BYTES_MAX } from './limits.ts'

/** What a client asked for. */
export interface AuditedCall {
  /** Such as `put` or `POST /v1/repair`. It contains none of the client's input. */
  readonly operation: string
  readonly bucket?: string | undefined
  /** The member that the call changes. */
  readonly member?: string | undefined
  /** The client's network address. */
  readonly client?: string | undefined
}

/** What became known while a call ran. */
export interface AuditDetails {
  /** Why access was refused. */
  readonly reason?: string | undefined
  /** The settings that the call has changed. */
  readonly changed?: Readonly<Record<string, { readonly from: unknown; readonly to: unknown }>> | undefined
  /** The number of keys that the call has deleted. */
  readonly deleted?: number | undefined
}

export interface AuditLine extends AuditedCall, AuditDetails {
  readonly tokenName: string | null
  /** An HTTP status, also for a Redis command. */
  readonly status: number
  readonly ms?: number
  readonly requestBytes?: number
  readonly responseBytes?: number
  readonly trace?: string | undefined
}

export const AUDIT_WINDOW_MS = 10_000

/** The reasons for a line. `linesMax` is per token and window. */
export const AUDIT_KINDS = {
  refused: { level: 'warn', message: 'access refused', linesMax: 20 },
  administrative: { level: 'info', message: 'administrative call', linesMax: 1000 },
  deletion: { level: 'info', message: 'deletion of many keys', linesMax: 1000 },
  slow: { level: 'info', message: 'slow request', linesMax: 20 },
  /** Any other request, if the log level is `debug`. */
  request: { level: 'debug', message: 'request', linesMax: Infinity },
} as const

export type AuditKind = keyof typeof AUDIT_KINDS

/** Tokens come and go, so the budgets are reset if there are ever this many. */
const BUDGETS_MAX = 32_768

export interface AuditSettings {
  /** A request that takes this long is slow. With 0, none is. */
  readonly slowMs: number
  readonly logsEveryRequest: boolean
}

interface Budget {
  endsAtMs: number
  lines: number
  /** Calls that were not logged since the last line. */
  suppressed: number
}

export class AuditLog {
  readonly deletions: DeletionCounts
  readonly #logger: Logger | null
  readonly #monotonic: () => number
  readonly #settings: AuditSettings
  readonly #budgets = new Map<string, Budget>()

  constructor(
    logger: Logger | null,
    monotonic: () => number,
    settings: AuditSettings = { slowMs: 0, logsEveryRequest: false },
    setTimer: DeletionCountsDeps['setTimer'] = () => {},
  ) {
    this.#logger = logger
    this.#monotonic = monotonic
    this.#settings = settings
    // These lines need no budget, because each stands for many calls.
    this.deletions = new DeletionCounts({
      monotonic,
      setTimer,
      report: ({ tokenName, ...rest }) =>
        logger?.info({ audit: 'deletion', tokenName, operation: 'delete', ...rest }, AUDIT_KINDS.deletion.message),
    })
  }

  get logsEveryRequest(): boolean {
    return this.#settings.logsEveryRequest
  }

  isSlow(ms: number): boolean {
    const { slowMs } = this.#settings
    return slowMs > 0 && ms >= slowMs
  }

  /** Returns false if the line is over its budget. */
  write(kind: AuditKind, { tokenName, operation, bucket, member, ms, ...rest }: AuditLine): boolean {
    const { level, message, linesMax } = AUDIT_KINDS[kind]
    const budget = this.#budget(`${kind} ${tokenName ?? ''}`)
    if (++budget.lines > linesMax) {
      budget.suppressed++
      return false
    }
    const fields = {
      audit: kind,
      tokenName,
      operation,
      // The names may not be valid.
      bucket: bucket?.slice(0, BUCKET_BYTES_MAX),
      member: member?.slice(0, BUCKET_BYTES_MAX),
      ...rest,
      ms: ms && Math.round(ms * 10) / 10,
      suppressed: budget.suppressed || undefined,
    }
    budget.suppressed = 0
    this.#logger?.[level](fields, message)
    return true
  }

  #budget(key: string): Budget {
    const nowMs = this.#monotonic()
    let budget = this.#budgets.get(key)
    if (budget === undefined) {
      if (this.#budgets.size >= BUDGETS_MAX) this.#budgets.clear()
      budget = { endsAtMs: nowMs, lines: 0, suppressed: 0 }
      this.#budgets.set(key, budget)
    }
    if (nowMs >= budget.endsAtMs) {
      budget.endsAtMs = nowMs + AUDIT_WINDOW_MS
      budget.lines = 0
    }
    return budget
  }
}
