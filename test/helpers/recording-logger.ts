// A logger that keeps its lines for a test to read.

import type { Logger } from '../../src/support/telemetry/log.ts'

export interface RecordingLogger extends Logger {
  readonly lines: Record<string, unknown>[]
  text(): string
  child(): RecordingLogger
}

export function recordingLogger(): RecordingLogger {
  const lines: Record<string, unknown>[] = []
  const at = (level: string) => (fields: object, msg: string) => void lines.push({ level, ...fields, msg })
  return {
    lines,
    text: () => JSON.stringify(lines),
    child() {
      return this
    },
    debug() {},
    info: at('info'),
    warn: at('warn'),
    error: at('error'),
  }
}
