// Authentication and authorization for every front end. A front end turns the client's token into a `Principal` with
// `authenticate`, and passes it with each request. Whatever no scope grants is refused.
//
// A principal holds no rights itself: `authorize` looks its token up again on every call. A front end may therefore
// keep a principal for the life of a connection, and a revoked token still stops working at once.

import type { AuditLog, AuditedCall } from './audit-log.ts'
import { type Rejected, rejected, type Principal } from './requests.ts'
import { type Permission, Scopes } from './scopes.ts'

/** A client that presented no token. While authentication is off, every client gets this principal. */
export const ANONYMOUS: Principal = { name: null, credential: 'none' }
const INVALID: Principal = { name: null, credential: 'invalid' }

export interface StoredToken {
  readonly name: string
  readonly hash: string
  readonly scopes: readonly string[]
}

export interface Authentication {
  /** Gives the `hash` of a token. */
  readonly hash: (token: string) => string
  readonly audit: AuditLog
}

const NO_TOKEN = rejected('unauthenticated', 'this node requires a token, and the request has none')
const BAD_TOKEN = rejected('unauthenticated', 'the token is not known to this node, or has been revoked')
const EVERY_SCOPE: readonly string[] = ['admin']

export class AccessControl {
  readonly #authentication: Authentication | null
  /** The tokens, by hash. A client cannot choose the hash of its guess, so the time of a look-up reveals no token. */
  #tokens: ReadonlyMap<string, { readonly principal: Principal; readonly scopes: Scopes }> = new Map()
  readonly #listeners: (() => void)[] = []

  /** With null, authentication is off and everything is allowed. Otherwise no token is valid until `setTokens`. */
  constructor(authentication: Authentication | null) {
    this.#authentication = authentication
  }

  get isEnabled(): boolean {
    return this.#authentication !== null
  }

  /** Replaces all tokens. */
  setTokens(tokens: readonly StoredToken[]): void {
    this.#tokens = new Map(
      tokens.map(({ name, hash, scopes }) => [
        hash,
        { principal: { name, credential: hash }, scopes: new Scopes(scopes) },
      ]),
    )
    for (const listener of this.#listeners) listener()
  }

  /** Calls the listener after each `setTokens`, so that requests that stay open can be authorized again. */
  onTokens(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** Never fails: a missing or wrong token gives a principal that `authorize` refuses. */
  authenticate(token: string | null): Principal {
    if (this.#authentication === null || token === null) return ANONYMOUS
    return this.#tokens.get(this.#authentication.hash(token))?.principal ?? INVALID
  }

  scopesOf({ credential }: Principal): readonly string[] {
    return this.isEnabled ? (this.#tokens.get(credential)?.scopes.names ?? []) : EVERY_SCOPE
  }

  /** Whether the principal has the permission. Unlike `authorize`, it logs nothing, so it suits filtering a list. */
  allows(principal: Principal, permission: Permission, bucket?: string): boolean {
    if (!this.isEnabled || permission === 'open') return true
    return this.#tokens.get(principal.credential)?.scopes.grant(permission, bucket) === true
  }

  /**
   * Null if the call is allowed. Refused and administrative calls go to the audit log. A rejection depends on the token
   * alone, so it does not reveal whether the bucket exists.
   */
  authorize(principal: Principal, permission: Permission, call: AuditedCall): Rejected | null {
    if (this.#authentication === null) return null
    const { audit } = this.#authentication
    if (this.allows(principal, permission, call.bucket)) {
      if (permission === 'admin') audit.administrative(principal.name, call)
      return null
    }
    const rejection = this.#rejectionOf(principal, permission)
    audit.refused(principal.name, call, rejection.detail)
    return rejection
  }

  #rejectionOf({ name, credential }: Principal, permission: Permission): Rejected {
    if (!this.#tokens.has(credential)) return credential === ANONYMOUS.credential ? NO_TOKEN : BAD_TOKEN
    const scope =
      permission === 'read' || permission === 'write'
        ? `a ${permission}: scope that covers this bucket`
        : `the scope ${permission}`
    return rejected('forbidden', `the token "${name}" lacks ${scope}`)
  }
}
