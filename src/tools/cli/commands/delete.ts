// `quorate delete`: deletes one key, several, or all with a prefix. It deletes the versions of a key that a context
// covers or, by default, those that a read finds now.

import { type Command, InvalidArgumentError } from 'commander'
import { kvPath } from '../../../clients/client/transport/http.ts'
import { checkNames } from '../../../server/service/checks.ts'
import { expectSuccess, receiptOf } from '../../command/answers.ts'
import { CommandError, UsageError } from '../../command/exit-status.ts'
import { jsonObject } from '../../command/json-object.ts'
import { counted, quote } from '../../command/text.ts'
import { printJson, printLabelled, printStatus, warn, type CommandIo } from '../terminal/command-io.ts'
import { context, entityTag } from '../arguments/flag-values.ts'
import { addKeyFlags, askKey, type KeyFlags, keyOptions } from '../keys/key-command.ts'
import { answerFacts, printAnswer } from '../keys/key-report.ts'
import { withNode } from '../connection/node-command.ts'
import type { PrefixFlags } from '../keys/prefix-deletion.ts'
import { startProgress } from '../terminal/progress.ts'

export function register(command: Command, io: CommandIo): void {
  addKeyFlags(command, '[key...]')
    .usage('[options] <bucket> (<key>... | --prefix TEXT)')
    .option('--context <context>', 'the causal context that this delete supersedes (default: latest)', context)
    .option('--if-match <etag>', 'delete only if the key has this ETag', entityTag)
    .option('--prefix <text>', 'delete all keys that begin with this; no wildcards, not repeatable', onePrefix)
    .option('--dry-run', 'with --prefix: only count the keys')
    .option('-y, --yes', 'delete by prefix without asking, as a script must')
    .action(async (bucket: string, keys: readonly string[]) => {
      const flags = command.optsWithGlobals<PrefixFlags>()
      checkSelection(keys, flags)
      if (flags.prefix !== undefined) {
        const { deletePrefix } = await import('../keys/prefix-deletion.ts')
        return deletePrefix(bucket, flags.prefix, flags, io)
      }
      if (keys.length > 1) return deleteSeveral(bucket, [...new Set(keys)], flags, io)
      const { answer, json } = await askKey(command, io, { method: 'DELETE' })
      const hasNewerValue = flags.context !== undefined && (await hasValue(kvPath(bucket, keys[0] ?? ''), flags, io))
      if (hasNewerValue)
        warn(io, 'the key keeps a newer value than --context has seen; leave out --context to delete it')
      if (json) await printJson(io, answerFacts(answer))
      else if (!flags.quiet && !hasNewerValue && receiptOf(answer)?.superseded === 0)
        printStatus(
          io,
          flags.context === undefined ? 'nothing was there' : 'no value that --context has seen was there',
        )
    })
}

/** Reads the key, because the answer to a delete does not say what remains. False if the token may not read. */
async function hasValue(path: string, flags: KeyFlags, io: CommandIo): Promise<boolean> {
  const { status } = await withNode(flags, io, (node) => node.ask('HEAD', path))
  return status < 400
}

/** Parses `--prefix`. An empty prefix is refused, because it may come from an unset shell variable. */
function onePrefix(text: string, previous: string | undefined): string {
  if (previous !== undefined) throw new InvalidArgumentError('Give only one prefix.')
  if (text === '')
    throw new InvalidArgumentError('The prefix cannot be empty; "quorate bucket <bucket> --clear" drops all keys.')
  return text
}

function checkSelection(keys: readonly string[], flags: PrefixFlags): void {
  const hasPrefix = flags.prefix !== undefined
  if (hasPrefix && keys.length > 0) throw new UsageError('give keys or --prefix, not both')
  if (!hasPrefix && keys.length === 0)
    throw new UsageError('a key is missing: "quorate delete <bucket> <key>...", or "--prefix <text>" for many')
  if (flags.dryRun && !hasPrefix) throw new UsageError('--dry-run goes only with --prefix; nothing was deleted')
  if (keys.length !== 1 && (flags.context !== undefined || flags.ifMatch !== undefined))
    throw new UsageError('--context and --if-match apply to one key; leave them out, or delete each key on its own')
  if (hasPrefix && (flags.explain || flags.sloppy))
    throw new UsageError('--explain and --sloppy do not go with --prefix')
}

/** Deletes the keys in order, and stops at the first failure. */
async function deleteSeveral(bucket: string, keys: readonly string[], flags: KeyFlags, io: CommandIo): Promise<void> {
  const { json = false, quiet = false, explain = false } = flags
  for (const key of keys) {
    const rejection = checkNames(bucket, key)
    if (rejection !== null) throw new UsageError(`${rejection.detail}; nothing was deleted`)
  }
  const options = keyOptions(flags)
  const results: object[] = []
  let deleted = 0
  await withNode(flags, io, async (node) => {
    const progress = await startProgress(io, quiet || explain)
    try {
      for (const key of keys) {
        const answer = await node.ask('DELETE', kvPath(bucket, key), options)
        if (explain && !json) {
          printLabelled(io, 'key     ', quote(key))
          printAnswer(io, answer, flags)
        }
        expectSuccess(answer, json)
        if (receiptOf(answer)?.superseded !== 0) deleted++
        results.push({ key, ...answerFacts(answer) })
        progress.update(results.length / keys.length, `deleted ${counted(deleted, 'key')}`)
      }
    } catch (error) {
      if (!(error instanceof CommandError)) throw error
      const key = keys[results.length] ?? ''
      const message = `${error.message}\ndeleted ${counted(deleted, 'key')}, and stopped at ${quote(key)}`
      const problem = { detail: error.message, ...Object.fromEntries(jsonObject(error.json)), key, deleted }
      throw new CommandError(message, error.status, json ? problem : undefined)
    } finally {
      progress.stop()
    }
  })
  const absent = deleted < keys.length ? `; ${keys.length - deleted} had no value` : ''
  if (json) await printJson(io, { bucket, deleted, results })
  else if (!quiet) printStatus(io, `deleted ${counted(deleted, 'key')}${absent}`)
}
