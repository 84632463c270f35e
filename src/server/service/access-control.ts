// Authentication and authorization for every front end. A front end turns the client's token into a `Principal` with
// `authenticate`, and passes it with each request. Whatever no scope grants is refused.
//
// A principal holds no rights itself: `authorize` looks its token up again on every call. A front end may therefore
// keep a principal for the life of a connection, and a revoked token still stops working at once.

import { invariant } from '../../errors.ts'
import type { Tenant } from '../../support/tenant-shares.ts'
import type { EventLoop } from './admission.ts'
import { AuditLog, type AuditedCall } from './audit-log.ts'
import { type Rejected, rejected, type Principal } from './requests.ts'
import { type Permission, Scopes } from './scopes.ts'
import { RATE_MAX, TokenRate } from './token-rate.ts'

/** A client that presented no token. While authentication is off, every client gets this principal. */
export const ANONYMOUS: Principal = { name: null, credential: 'none' }
const INVALID: Principal = { name: null, credential: 'invalid' }

export interface StoredToken {
  readonly name: string
  readonly hash: string
  readonly scopes: readonly string[]
  /** The cost that the token may cause in a second on each node. */
  readonly rate?: number | undefined
}

/** Gives the `hash` of a token. */
type Hash = (token: string) => string

const NO_TOKEN = rejected('unauthenticated', 'this node requires a token, and the request has none')
const BAD_TOKEN = rejected('unauthenticated', 'the token is not known to this node, or has been revoked')
const EVERY_SCOPE: readonly string[] = ['admin']

export class AccessControl {
  readonly audit: AuditLog
  readonly #hash: Hash | null
  /** The tokens, by hash. A client cannot choose the hash of its guess, so the time of a look-up reveals no token. */
  #tokens: ReadonlyMap<string, { readonly principal: Principal; readonly scopes: Scopes }> = new Map()
  readonly #rates = new Map<string, TokenRate>()
  readonly #loop: EventLoop | undefined
  readonly #listeners: (() => void)[] = []

  /** With null, authentication is off and everything is allowed. Otherwise no token is valid until `setTokens`. */
  constructor(hash: Hash | null, audit: AuditLog = new AuditLog(null, () => 0), loop?: EventLoop) {
    this.#loop = loop
    this.#hash = hash
    this.audit = audit
  }

  get isEnabled(): boolean {
    return this.#hash !== null
  }

  /** Replaces all tokens. One that still has a rate keeps its balance. */
  setTokens(tokens: readonly StoredToken[]): void {
    this.#tokens = new Map(
      tokens.map(({ name, hash, scopes }) => [
        hash,
        { principal: { name, credential: hash }, scopes: new Scopes(scopes) },
      ]),
    )
    const earlier = new Map(this.#rates)
    this.#rates.clear()
    for (const { hash, rate } of tokens) {
      if (rate === undefined) continue
      invariant(this.#loop !== undefined, 'rates need an event loop')
      this.#rates.set(hash, earlier.get(hash) ?? new TokenRate(rate, this.#loop))
      earlier.get(hash)?.change(rate)
    }
    // This frees the requests that wait for a rate that is gone.
    for (const [hash, one] of earlier) if (!this.#rates.has(hash)) one.change(RATE_MAX)
    for (const listener of this.#listeners) listener()
  }

  rateOf({ credential }: Principal): TokenRate | undefined {
    return this.#rates.get(credential)
  }

  /** The name under which a token with a rate gets its share of a pool. */
  tenantOf({ name, credential }: Principal): Tenant {
    return name !== null && this.#rates.has(credential) ? name : undefined
  }

  /** Calls the listener after each `setTokens`, so that requests that stay open can be authorized again. */
  onTokens(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** Never fails: a missing or wrong token gives a principal that `authorize` refuses. */
  authenticate(token: string | null): Principal {
    if (this.#hash === null || token === null) return ANONYMOUS
    return this.#tokens.get(this.#hash(token))?.principal ?? INVALID
  }

  scopesOf({ credential }: Principal): readonly string[] {
    return this.isEnabled ? (this.#tokens.get(credential)?.scopes.names ?? []) : EVERY_SCOPE
  }

  /** Whether the principal has the permission. Unlike `authorize`, it logs nothing, so it suits filtering a list. */
  allows(principal: Principal, permission: Permission, bucket?: string): boolean {
    if (!this.isEnabled || permission === 'open') return true
    return this.#tokens.get(principal.credential)?.scopes.grant(permission, bucket) === true
  }

  /** Null if the call is allowed. A refusal goes to the audit log. */
  authorize(principal: Principal, permission: Permission, call: AuditedCall): Rejected | null {
    if (this.allows(principal, permission, call.bucket)) return null
    const rejection = this.rejectionOf(principal, permission)
    const status = rejection.reason === 'forbidden' ? 403 : 401
    this.audit.write('refused', { ...call, tokenName: principal.name, status, reason: rejection.detail })
    return rejection
  }

  /** Why the principal lacks the permission. That depends on the token alone, so it reveals no bucket. */
  rejectionOf({ name, credential }: Principal, permission: Permission): Rejected {
    if (!this.#tokens.has(credential)) return credential === ANONYMOUS.credential ? NO_TOKEN : BAD_TOKEN
    const scope =
      permission === 'read' || permission === 'write'
        ? `a ${permission}: scope that covers this bucket`
        : `the scope ${permission}`
    return rejected('forbidden', `the token "${name}" lacks ${scope}`)
  }
}
