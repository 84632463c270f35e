// What a command needs to reach a cluster besides its addresses.

export interface Credentials {
  /** The access token, or a function that returns it. The function is called again after a 401, and never rejects. */
  readonly token?: string | (() => Promise<string>)
  /** Certificates in PEM form, trusted instead of the system's. */
  readonly ca?: string
  /** A certificate for this host name is accepted too, whatever the address. */
  readonly tlsName?: string
  readonly proxy?: HttpProxy
}

export interface HttpProxy {
  /** The proxy's URL without user name or password, so messages may show it. */
  readonly origin: string
  /** The value of `Proxy-Authorization`. */
  readonly authorization: string | null
}

/** The code of the error for a connection to the proxy that failed. */
export const PROXY_UNREACHABLE = 'proxy-unreachable'
