// The options with which a command that keeps running serves metrics.

import type { Command } from 'commander'
import { integer } from '../arguments/flag-values.ts'

export interface MetricsFlags {
  readonly metricsHost: string
  readonly metricsPort?: number
}

export function addMetricsFlags(command: Command): Command {
  return command
    .option('--metrics-port <port>', 'serve Prometheus metrics at /metrics on this port', integer(0, 65_535))
    .option('--metrics-host <host>', 'the address that serves the metrics', '127.0.0.1')
}
