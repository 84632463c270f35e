// A client may number its writes, as in RIFL (Lee et al., SOSP 2015), so that a key need not remember the results that
// the client already has.

export interface WriteNumber {
  /** 16 hex digits that identify one client. */
  readonly client: string
  /**
   * The client's sequence number, which rises with each of its writes to any key. All attempts of one write have the
   * same number.
   */
  readonly number: number
  /**
   * The number below which the client no longer retries its writes of this key. A write with a lower number can
   * therefore only be a delayed duplicate, and may be refused. The floor is at most `number`.
   */
  readonly floor: number
}

/** A number is stored in six bytes. */
export const WRITE_NUMBER_MAX: number = 2 ** 48 - 1
