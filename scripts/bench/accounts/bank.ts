// What the accounts benchmark needs of a store.

export const ACCOUNTS: readonly string[] = Array.from({ length: 10 }, (_, at) => `account-${at}`)
export const CALLERS_MAX = 16

/** Reads both balances, and moves one unit if neither has changed. Otherwise it tries again. */
export type Transfer = (caller: number, from: string, to: string) => Promise<void>

export interface Bank {
  /** All server processes. */
  readonly pids: readonly number[]
  /** In the order of `ACCOUNTS`, at one instant. */
  balances(): Promise<number[]>
  /** All callers share a client. */
  readonly inOneClient: Transfer
  /** Each caller has a client of its own. */
  readonly inOwnClients: Transfer
}
