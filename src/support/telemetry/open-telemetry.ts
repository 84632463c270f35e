// Implements `Tracer` with the OpenTelemetry API. Sampling and export belong to the SDK, which the user loads into the
// process before Quorate starts.

import {
  type Context,
  context,
  createTraceState,
  isSpanContextValid,
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  trace,
} from '@opentelemetry/api'
import { stateOf, traceOf } from './trace-context.ts'
import type { Tracer } from './tracer.ts'

/** Null if no SDK is registered. */
export function openTelemetryTracer(version: string): Tracer | null {
  const tracer = trace.getTracer('quorate', version)
  // Without an SDK, a root span has no valid id. The probe is never ended, so it is never exported.
  if (!isSpanContextValid(tracer.startSpan('probe', {}, ROOT_CONTEXT).spanContext())) return null
  return {
    start(name, parent, attributes) {
      const span = tracer.startSpan(name, { kind: SpanKind.SERVER, attributes }, contextOf(parent))
      const { traceId, spanId, traceFlags, traceState } = span.spanContext()
      return {
        trace: traceOf(`00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`, traceState?.serialize()),
        end(results, failure) {
          span.setAttributes(results)
          if (failure !== null) span.setAttribute('error.type', failure).setStatus({ code: SpanStatusCode.ERROR })
          span.end()
        },
      }
    },
  }
}

/** If the SDK instruments the HTTP server, its span for the request is the closer parent. */
function contextOf(parent: string | null): Context {
  const active = context.active()
  if (parent === null) return active
  const [, traceId = '', spanId = '', flags = ''] = parent.split(/[- ]/, 4)
  if (trace.getSpanContext(active)?.traceId === traceId) return active
  const traceFlags = Number.parseInt(flags, 16)
  const traceState = createTraceState(stateOf(parent))
  return trace.setSpanContext(ROOT_CONTEXT, { traceId, spanId, traceFlags, traceState, isRemote: true })
}
