// Holds the coordinator on behalf of `KvService`, and hands it out only for an authorized request. An operation that
// names no permission has no coordinator to call.

import type { Coordinator } from '../coordinator/operations.ts'
import type { AccessControl } from './access-control.ts'
import type { BucketRequest, Rejected } from './requests.ts'
import type { BucketPermission } from './scopes.ts'

export interface Grant {
  readonly type: 'granted'
  readonly coordinator: Coordinator
}

export class CoordinatorGuard {
  readonly #node: { readonly coordinator: Coordinator }
  readonly #access: AccessControl

  constructor(node: { readonly coordinator: Coordinator }, access: AccessControl) {
    this.#node = node
    this.#access = access
  }

  /** `operation` names the call in the audit log. */
  authorize({ principal, bucket }: BucketRequest, permission: BucketPermission, operation: string): Grant | Rejected {
    const rejection = this.#access.authorize(principal, permission, { operation, bucket })
    return rejection ?? { type: 'granted', coordinator: this.#node.coordinator }
  }
}
