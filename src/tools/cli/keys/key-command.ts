// Shared by the commands on one key: their arguments and options, and the request that is built from them.

import type { Command } from 'commander'
import { kvPath } from '../../../clients/client/transport/http.ts'
import { type Answer, expectSuccess } from '../../command/answers.ts'
import type { CommandIo } from '../terminal/command-io.ts'
import { level, R_HELP, timeout, W_HELP } from '../arguments/flag-values.ts'
import { printAnswer } from './key-report.ts'
import type { AskOptions } from '../connection/node-client.ts'
import { addNodeFlags, type NodeFlags, withNode } from '../connection/node-command.ts'

export interface KeyFlags extends NodeFlags {
  readonly r?: string | number
  readonly w?: string | number
  readonly sloppy?: boolean
  readonly timeout?: number
  readonly explain?: boolean
  readonly context?: string
  readonly quiet?: boolean
  readonly ttl?: string
  readonly idempotencyKey?: string
  readonly ifMatch?: string
}

interface KeyRequest extends AskOptions {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** The last part of the path, such as `/touch`. */
  readonly action?: string
}

export function addKeyFlags(command: Command, keyArgument = '<key>'): Command {
  return addNodeFlags(command)
    .argument('<bucket>')
    .argument(keyArgument)
    .option('-r, --r <count>', R_HELP, level)
    .option('-w, --w <count>', W_HELP, level)
    .option('--sloppy', 'let fallbacks answer for unreachable replicas')
    .option('--no-sloppy', 'count primary replicas only')
    .option('--timeout <duration>', 'limit for the whole operation, up to 60s; a number is milliseconds', timeout)
    .option('--explain', 'show the vector clock, the dots and what each replica answered')
    .option('-q, --quiet', 'do not print the version, context and receipt to stderr')
}

/** The request headers for the options. Their values are structured fields (RFC 9651). */
export function keyHeaders(flags: KeyFlags): Record<string, string | undefined> {
  return {
    'quorate-r': flags.r?.toString(),
    'quorate-w': flags.w?.toString(),
    'quorate-sloppy': flags.sloppy === undefined ? undefined : flags.sloppy ? '?1' : '?0',
    'quorate-timeout': flags.timeout?.toString(),
    'quorate-context': flags.context,
    'quorate-ttl': flags.ttl,
    'idempotency-key': flags.idempotencyKey,
    'if-match': flags.ifMatch,
  }
}

/** Sends the request, and throws unless it succeeds. Prints the response's metadata for a write or a failed read. */
export async function askKey(
  command: Command,
  io: CommandIo,
  { method, action = '', ...request }: KeyRequest,
): Promise<{ readonly answer: Answer; readonly json: boolean }> {
  const flags = command.optsWithGlobals<KeyFlags>()
  const { json = false, explain = false } = flags
  const [bucket = '', key = ''] = command.args
  const query = { explain: explain ? '1' : undefined, ...request.query }
  const options = { ...request, query, headers: { ...keyHeaders(flags), ...request.headers } }
  const answer = await withNode(flags, io, (node) => node.ask(method, kvPath(bucket, key) + action, options))
  const hasFailed = answer.status >= 400
  // JSON output includes the metadata only on success, so with `--explain` a failed write prints it to stderr.
  if (method === 'GET' ? hasFailed : !json || (explain && hasFailed)) printAnswer(io, answer, flags)
  expectSuccess(answer, json)
  return { answer, json }
}
