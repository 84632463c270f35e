// A user's SDK setup for the tracing test: it appends every finished span to a file as a line of JSON.

import { appendFileSync } from 'node:fs'
import { NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node'

const exporter = {
  export(spans, done) {
    for (const span of spans) {
      const { name, attributes, status, parentSpanContext } = span
      const line = { name, attributes, status: status.code, ...span.spanContext(), parentId: parentSpanContext?.spanId }
      appendFileSync(process.env.SPANS_FILE, `${JSON.stringify(line)}\n`)
    }
    done({ code: 0 })
  },
  shutdown: () => Promise.resolve(),
}

new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register()
