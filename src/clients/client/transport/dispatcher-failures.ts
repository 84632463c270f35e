// Translates undici's errors. A broken connection gets the code and the message that `node:http` gives it, so that
// callers see the same on both transports. An error that the dispatcher itself causes gets a message with advice, and
// is not retried.

import { messageOf } from '../errors/message-of.ts'
import { type Failure, PROXY_WANTS_CREDENTIALS } from '../operations.ts'
import { CUT_OFF, errorOf } from './transport.ts'

export interface DispatchFailure extends Partial<Pick<Failure, 'outcome' | 'fault' | 'status'>> {
  readonly error: Error
}

interface UndiciError extends NodeJS.ErrnoException {
  readonly statusCode?: number
}

/** A `ProxyAgent` has the status of the proxy's refusal only in its message. */
const PROXY_REFUSAL = /^Proxy (?:response|Authentication Required) \((\d{3})\)/

export function explainDispatchError(cause: UndiciError, hasResponseBegun: boolean): DispatchFailure {
  const retried = (code: string, message: string): DispatchFailure => ({ error: errorOf(code, message, cause) })
  const final = (code: string, message: string): DispatchFailure => ({ ...retried(code, message), fault: 'request' })
  const proxyStatus = PROXY_REFUSAL.exec(messageOf(cause))?.[1]
  if (proxyStatus === '407') {
    const refused = { ...final('unexpected-response', PROXY_WANTS_CREDENTIALS), status: 407 }
    // The refused tunnel may belong to a retry by the dispatcher, so the first attempt may still have been applied.
    const isTunnel = cause.message.startsWith('Proxy response')
    return isTunnel ? refused : { ...refused, outcome: 'not-applied' }
  }
  if (proxyStatus !== undefined)
    return retried('connection-failed', `the proxy answered ${proxyStatus} to the request for a tunnel (CONNECT)`)
  // undici's parser leaves the code out.
  if (cause.name === 'HTTPParserError') return retried(cause.code ?? 'HPE_INVALID_CONSTANT', cause.message)
  switch (cause.code) {
    case 'UND_ERR_SOCKET':
    case 'UND_ERR_RES_CONTENT_LENGTH_MISMATCH':
      return retried('ECONNRESET', hasResponseBegun ? CUT_OFF : 'socket hang up')
    case 'ECONNRESET':
      return hasResponseBegun ? retried('ECONNRESET', CUT_OFF) : { error: cause }
    case 'UND_ERR_CONNECT_TIMEOUT':
      return retried('ETIMEDOUT', cause.message)
    // The client disables this timeout for its own requests, so it comes from the request for a tunnel.
    case 'UND_ERR_HEADERS_TIMEOUT':
      return retried('ETIMEDOUT', 'the proxy did not answer the request for a tunnel (CONNECT) in time')
    case 'UND_ERR_PRX_CONN':
      return retried('ECONNRESET', 'the proxy closed the connection at the request for a tunnel (CONNECT)')
    case 'UND_ERR_REQ_RETRY':
      return retried('unexpected-response', `the dispatcher gave up retrying after HTTP ${cause.statusCode}`)
    case 'UND_ERR_HEADERS_OVERFLOW':
      return final('unexpected-response', "the response's headers exceed the dispatcher's maxHeaderSize; raise that")
    case 'UND_ERR_RESPONSE':
      return final(
        'unexpected-response',
        `the dispatcher turned the response (HTTP ${cause.statusCode}) into an error; use one without the interceptor responseError`,
      )
    case 'UND_ERR_CLOSED':
    case 'UND_ERR_DESTROYED':
      return final('unavailable', 'the dispatcher is closed; close it only after the client')
    default:
      return { error: cause }
  }
}
