// The entry point `quorate/client`.

export type { Client } from './api.ts'
export type { Bucket, Lock, Transaction } from './bucket-api.ts'
export { connect, createClient } from './client.ts'
export type { ErrorCode, KnownErrorCode } from './error-codes.ts'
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
} from './errors.ts'
export type * from './handles.ts'
export type * from './types.ts'
