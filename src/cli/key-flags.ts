// The options of commands on one key, and the request headers that they become (structured fields, RFC 9651).

import type { Command } from 'commander'
import { level, timeout } from './flag-values.ts'

export interface KeyFlags {
  readonly r?: string | number
  readonly w?: string | number
  readonly sloppy?: boolean
  readonly timeout?: number
  readonly explain?: boolean
  readonly context?: string
  readonly quiet?: boolean
}

export function addKeyFlags(command: Command): Command {
  return command
    .option('-r, --r <count>', 'replicas that a read waits for: a number, one, quorum or all', level)
    .option('-w, --w <count>', 'replicas that a write waits for: a number, one, quorum or all', level)
    .option('--sloppy', 'let fallbacks answer for unreachable replicas')
    .option('--no-sloppy', 'count primary replicas only')
    .option('--timeout <duration>', 'limit for the whole operation, up to 60s; a number is milliseconds', timeout)
    .option('--explain', 'show what each replica answered')
    .option('-q, --quiet', 'do not print the version, context and receipt to stderr')
}

export function keyHeaders(flags: KeyFlags): Record<string, string | undefined> {
  return {
    'quorate-r': flags.r?.toString(),
    'quorate-w': flags.w?.toString(),
    'quorate-sloppy': flags.sloppy === undefined ? undefined : flags.sloppy ? '?1' : '?0',
    'quorate-timeout': flags.timeout?.toString(),
    'quorate-context': flags.context,
  }
}

export function keyQuery(flags: KeyFlags): Record<string, string | undefined> {
  return { explain: flags.explain === true ? '1' : undefined }
}
