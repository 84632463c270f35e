// Implements `Tracer` with the OpenTelemetry API. Sampling and export belong to the SDK, which the user loads into the
// process before Quorate starts.

import {
  type Context,
  context,
  isSpanContextValid,
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  trace,
} from '@opentelemetry/api'
import type { Tracer } from './tracer.ts'

/** Null if no SDK is registered. */
export function openTelemetryTracer(version: string): Tracer | null {
  const tracer = trace.getTracer('quorate', version)
  // Without an SDK, a root span has no valid id. The probe is never ended, so it is never exported.
  if (!isSpanContextValid(tracer.startSpan('probe', {}, ROOT_CONTEXT).spanContext())) return null
  return {
    start(name, parent, attributes) {
      const span = tracer.startSpan(name, { kind: SpanKind.SERVER, attributes }, contextOf(parent))
      const { traceId, spanId, traceFlags } = span.spanContext()
      return {
        traceparent: `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`,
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
function contextOf(traceparent: string | null): Context {
  const active = context.active()
  if (traceparent === null) return active
  const [, traceId = '', spanId = '', flags = ''] = traceparent.split('-')
  if (trace.getSpanContext(active)?.traceId === traceId) return active
  return trace.setSpanContext(ROOT_CONTEXT, { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true })
}
