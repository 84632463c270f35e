// The type of a buffered HTTP response, shared by the client and the modules that interpret responses.

export interface Answer {
  readonly origin: string
  readonly status: number
  /** Keyed by lower-case name and decoded as UTF-8. Repeated headers are joined (RFC 9110, section 5.3). */
  readonly headers: ReadonlyMap<string, string>
  readonly body: Buffer
}
