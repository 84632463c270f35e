// The tracing interface of a node. It is injected, and absent unless the process has an OpenTelemetry SDK, so a node
// that is not traced does no work for it.

export type SpanAttributes = Readonly<Record<string, string | number | boolean>>

export interface Span {
  /** The trace (`trace-context.ts`) that makes a span on another node a child of this one. */
  readonly trace: string | null
  /** A `failure` marks the span as an error, and is a short code such as `quorum-not-met`. */
  end(attributes: SpanAttributes, failure: string | null): void
}

export interface Tracer {
  /** `parent` is the caller's trace. Without one, the span starts a new one. */
  start(name: string, parent: string | null, attributes: SpanAttributes): Span
}
