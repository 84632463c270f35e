// The part of an endpoint that carries an operation to a node.

import type { Failure } from '../operations.ts'
import type { HttpRequest, HttpResponse } from '../transport/http.ts'
import type { NodeClock } from './node-clock.ts'

export interface Channel {
  readonly clock: NodeClock
  send(request: HttpRequest, timeoutMs: number, signal?: AbortSignal): Promise<HttpResponse | Failure>
}
