// Logs administrative calls and refused ones, with the token's name. A line never holds a token or a key.
//
// Each kind of line has a budget per token, and clients without a valid token share one. A flood of refusals therefore
// hides neither an administrative call nor another token's refusal.

import type { Logger } from '../../support/telemetry/log.ts'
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

export const AUDIT_WINDOW_MS = 10_000
/** The limits on lines, per token and window. */
export const REFUSED_LINES_MAX = 20
const ADMINISTRATIVE_LINES_MAX = 1000
/** Tokens come and go, so the budgets are reset if there are ever this many. */
const BUDGETS_MAX = 32_768

interface Budget {
  endsAtMs: number
  lines: number
  /** Calls that were not logged since the last line. */
  suppressed: number
}

export class AuditLog {
  readonly #logger: Logger
  readonly #monotonic: () => number
  readonly #budgets = new Map<string, Budget>()

  constructor(logger: Logger, monotonic: () => number) {
    this.#logger = logger
    this.#monotonic = monotonic
  }

  administrative(tokenName: string | null, call: AuditedCall): void {
    const fields = this.#fields('administrative', ADMINISTRATIVE_LINES_MAX, tokenName, call)
    if (fields !== null) this.#logger.info(fields, 'administrative call')
  }

  refused(tokenName: string | null, call: AuditedCall, reason: string): void {
    const fields = this.#fields('refused', REFUSED_LINES_MAX, tokenName, call)
    if (fields !== null) this.#logger.warn({ ...fields, reason }, 'access refused')
  }

  /** Returns the fields of a log line, or null if the token's budget of lines is used up. */
  #fields(
    audit: string,
    linesMax: number,
    tokenName: string | null,
    call: AuditedCall,
  ): Record<string, unknown> | null {
    const budget = this.#budget(`${audit} ${tokenName ?? ''}`)
    if (++budget.lines > linesMax) {
      budget.suppressed++
      return null
    }
    const { suppressed } = budget
    budget.suppressed = 0
    const { operation, client } = call
    // The names are not validated yet.
    const [bucket, member] = [call.bucket, call.member].map((name) => name?.slice(0, BUCKET_BYTES_MAX))
    return { audit, tokenName, operation, bucket, member, client, ...(suppressed > 0 && { suppressed }) }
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
