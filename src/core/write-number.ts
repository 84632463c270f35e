// A client may number its writes, as in RIFL (Lee et al., SOSP 2015), so that a key need not remember the results that the
// client already has.

export interface WriteNumber {
  /** 16 hex digits that identify one client. */
  readonly client: string
  /** It rises from one write of the client to the next, on whatever key. All attempts of a write have the same. */
  readonly number: number
  /**
   * The client has stopped asking about its writes of this key with lower numbers. Such a write can therefore only be a
   * late copy, and may be refused. It is at most `number`.
   */
  readonly floor: number
}

/** A number is stored in six bytes. */
export const WRITE_NUMBER_MAX: number = 2 ** 48 - 1
