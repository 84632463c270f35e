// The entry point `quorate/client`.

export type { Client } from './api/client-api.ts'
export type { Bucket, Lock, Transaction } from './api/bucket-api.ts'
export { connect, createClient } from './client.ts'
export type { ErrorCode, KnownErrorCode } from './errors/error-codes.ts'
export {
  AbortError,
  type Attempt,
  AuthError,
  ClosedError,
  ConflictError,
  CursorExpiredError,
  DecodeError,
  InvalidRequestError,
  LockLostError,
  type Outcome,
  QuorateError,
  StorageFullError,
  TimeoutError,
  UnavailableError,
} from './errors/errors.ts'
export type * from './api/handles.ts'
export type * from './api/types.ts'
