// What `quorate history --keys` shows: the keys that `undo` would find changed in a stretch.

import { bucketsOf } from '../../../server/resp/databases.ts'
import { lineOf, type Value } from '../../../support/export-record.ts'
import { shellWord } from '../../../support/shell-word.ts'
import { asResult, CommandError, UsageError } from '../../command/exit-status.ts'
import { escapeText, quote } from '../../command/text.ts'
import type { Environment } from '../environment.ts'
import { KeyFilter } from '../restore/key-filter.ts'
import { lineOfKey } from './key-list.ts'
import { pointOrLock } from './point-requests.ts'
import { Archive, nameOf } from './points.ts'
import { type Change, changesOf, checkPrefixFlag, isTransactionRecord } from './stretch-changes.ts'
import { findStretches, NoLaterPoint, spanOf, type Stretch, type StretchChoice } from './stretch.ts'

export interface KeysOptions extends StretchChoice {
  readonly prefix?: string | undefined
  readonly json?: boolean | undefined
}

type Messages = Pick<Environment, 'warn' | 'note'>

/** Yields the lines of the list, some at a time. */
export async function* changedKeyLines(
  path: string,
  options: KeysOptions,
  env: Messages,
): AsyncGenerator<string, void> {
  checkPrefixFlag(options.prefix)
  await using cleanUp = new AsyncDisposableStack()
  const stretches = await stretchesOf(path, options, env, cleanUp)
  const stretch = stretches[0] as Stretch
  if (stretches.length > 1)
    throw new UsageError(
      `--keys takes one bucket; choose among ${stretches.map(({ bucket }) => quote(bucket)).join(', ')}`,
    )
  const { from, to } = spanOf(stretches)
  const times = `--from ${stretch.earlier.point.endedAt} --to ${stretch.later.point.startedAt}`
  env.note(`these keys changed between ${from} and ${to}; for the same points, give undo ${times}`)
  const filter = new KeyFilter({ prefix: options.prefix ?? '' }, new Set(bucketsOf([]).values()))
  const isListed = (key: string): boolean => !isTransactionRecord(stretch, key) && filter.chooses(stretch.bucket, key)
  for await (const changes of changesOf(stretch, ({ key }) => isListed(key)))
    yield changes.map((change) => (options.json ? jsonLineOf(change) : lineOfKey(change.key))).join('')
}

/** This command has no address, so only a running archive can add the later point. */
async function stretchesOf(
  path: string,
  options: KeysOptions,
  env: Messages,
  cleanUp: AsyncDisposableStack,
): Promise<Stretch[]> {
  const archive = await Archive.read(path, env.warn)
  const found = await findStretches(archive, options, cleanUp).catch(asResult(NoLaterPoint))
  if (!(found instanceof NoLaterPoint)) return found
  if (options.to > Date.now()) throw found
  const point = await pointOrLock(path, options.bucket, env).catch(asResult(UsageError))
  if (typeof point === 'string') {
    const later = await Archive.open(path)
    // The running archive may be on a machine whose clock is behind.
    const startedAt = later.points.find((one) => nameOf(one) === point)?.startedAt
    const to = startedAt === undefined ? options.to : Math.min(options.to, Date.parse(startedAt))
    return await findStretches(later, { ...options, to: Math.max(options.from, to) }, cleanUp)
  }
  if (!(point instanceof UsageError)) await point[Symbol.asyncDispose]()
  const bucketFlags = archive.points.at(-1)?.names.map((name) => ` --bucket ${shellWord(name)}`) ?? []
  throw new CommandError(
    `${found.message}; add one with "quorate archive ${shellWord(path)} --once${bucketFlags.join('')}", and then pass --from ${new Date(options.from).toISOString()} --to ${new Date(options.to).toISOString()}`,
    found.status,
  )
}

function jsonLineOf({ key, before, after, isCreation }: Change): string {
  const stateOf = (values: readonly Value[]): object | null =>
    values.length === 0 ? null : { ...(JSON.parse(lineOf({ key, values })) as object), key: undefined }
  const change = isCreation ? 'created' : after.length === 0 ? 'deleted' : 'changed'
  return `${escapeText(JSON.stringify({ key, change, before: stateOf(isCreation ? [] : before), after: stateOf(after) }))}\n`
}
