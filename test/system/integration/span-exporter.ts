// The exporter of the tracing test: it appends every finished span to a file as a line of JSON.

import { appendFileSync } from 'node:fs'
import type { SpanExporter } from '@opentelemetry/sdk-trace'

export interface RecordedSpan {
  name: string
  attributes: Record<string, unknown>
  status: number
  traceId: string
  spanId: string
  parentId: string | undefined
  state: string | undefined
}

export const exporter: SpanExporter = {
  export(spans, done) {
    for (const span of spans) {
      const { name, attributes, status, parentSpanContext } = span
      const line: RecordedSpan = {
        name,
        attributes,
        status: status.code,
        ...span.spanContext(),
        parentId: parentSpanContext?.spanId,
        state: span.spanContext().traceState?.serialize(),
      }
      appendFileSync(process.env['SPANS_FILE']!, `${JSON.stringify(line)}\n`)
    }
    done({ code: 0 })
  },
  shutdown: () => Promise.resolve(),
}
