// `quorate bucket`: lists buckets, shows, clears or deletes one, or sets properties, from arguments (`quorate bucket
// carts conflict=lww`) or from a file.

import { type Command, Option } from 'commander'
import { bucketPath } from '../../../clients/client/transport/http.ts'
import { expectJson, failure } from '../../command/answers.ts'
import { CommandError, UsageError } from '../../command/exit-status.ts'
import { BODY, type ShownSettings } from '../../command/bodies.ts'
import { quote } from '../../command/text.ts'
import {
  placeOfValues,
  PRESETS,
  SETTINGS,
  settingsWhere,
  withDefaults,
} from '../../../core/membership/bucket-settings.ts'
import {
  MODES_HELP,
  parseChanges,
  PROPERTIES,
  PROPERTY_CHOICES,
  propertyOf,
  suggestPropertiesForOptions,
} from '../arguments/bucket-properties.ts'
import { printExactJson, printJson, printStatus, warn, type CommandIo } from '../terminal/command-io.ts'
import { askerOf } from '../terminal/confirm.ts'
import { formatSize, printFacts, printTable, type Cell } from '../terminal/display.ts'
import { collectOffering, oneOf } from '../arguments/flag-values.ts'
import type { NodeClient } from '../connection/node-client.ts'
import { addNodeFlags, nodeFlags, withNode } from '../connection/node-command.ts'
import { sizesOf } from '../admin/bucket-sizes.ts'
import { warnAboutBucket } from '../admin/replica-shortage.ts'
import { reportStandbyChange } from '../admin/standby-change.ts'

/** These are subcommands in other tools, but would be taken for bucket names here. */
const VERBS = /^(list|ls|create|add|new|set|update|get|show|info|delete|del|rm|drop|clear)$/
const USAGE =
  '"quorate bucket" lists buckets, "quorate bucket <bucket>" shows one, "quorate bucket <bucket> n=3" creates or changes one, "quorate bucket <bucket> --clear" drops its keys, and "quorate bucket <bucket> --delete" deletes one'
const APPLY_HELP = `
--apply takes the output of "quorate bucket --json", or names with settings:
  {"prefs": {"mode": "lww", "ttl": "30d"}, "pages": {"preset": "cache"}}
It checks the whole file first, changes only what differs, and deletes nothing.
It ignores standby, which only "quorate bucket <bucket> standby=…" changes.
With --json, each of "buckets" has a "name", its "changes", and the "action"
create, change or keep. Omitted settings keep their values, except in an entry
of a listing.

standby=… waits for no member. If those that it has reached are too few to stop
the bucket's other writer, it keeps the change and exits with 4.

The keys and bytes are estimates for one copy. With --json, the list has them in
"sizes", and a single bucket has only its settings.`

interface BucketFlags {
  readonly preset?: string
  readonly all?: boolean
  readonly apply?: string
  readonly dryRun?: boolean
  readonly delete?: boolean
  readonly clear?: boolean
  readonly withoutAbsent?: boolean
  readonly yes?: boolean
}

export function register(command: Command, io: CommandIo): void {
  suggestPropertiesForOptions(command)
  addNodeFlags(command)
    .argument('[bucket]', 'the bucket to show or change (default: list all configured buckets)')
    .argument('[property=value...]', `properties to set: ${PROPERTIES.join(', ')}`, collectOffering(PROPERTY_CHOICES))
    .option('--preset <name>', `start from a preset: ${Object.keys(PRESETS).join(', ')}`, oneOf(Object.keys(PRESETS)))
    .option('--all', 'also list the buckets that a first write made, which have no settings of their own')
    .addOption(
      new Option(
        '--apply <file>',
        'create and update the buckets of a JSON file, or of standard input with -',
      ).conflicts(['preset', 'all', 'delete', 'clear', 'withoutAbsent']),
    )
    .option('--dry-run', 'with --apply: change nothing, and show what would change')
    .option('--delete', 'delete the bucket with all its keys and settings')
    .option('--clear', 'drop all keys of the bucket and keep its settings')
    .option('--without-absent', 'delete or clear although members are unreachable, if every key has a quorum')
    .option('-y, --yes', 'delete or clear without asking, as a script must')
    .addHelpText('after', `${MODES_HELP}\n${APPLY_HELP}`)
    .action(async (bucket: string | undefined, given: readonly string[], flags: BucketFlags) => {
      const { preset, all = false, apply, dryRun = false } = flags
      if (apply !== undefined) {
        if (bucket !== undefined) throw new UsageError('--apply takes the buckets from its file, and no bucket name')
        return applyFile(command, io, apply, dryRun)
      }
      if (dryRun) throw new UsageError('--dry-run goes only with --apply; nothing was changed')
      if (all && bucket !== undefined) throw new UsageError('--all lists buckets and takes no bucket name')
      if (preset !== undefined && bucket === undefined)
        throw new UsageError(`--preset needs a bucket, as in "quorate bucket pages --preset ${preset}"`)
      const pairs = preset === undefined ? given : [`preset=${preset}`, ...given]
      if (bucket !== undefined && VERBS.test(bucket) && pairs.some((pair) => !pair.includes('=')))
        throw new UsageError(`"quorate bucket" has no command ${quote(bucket)}: ${USAGE}`)
      if (flags.delete && flags.clear)
        throw new UsageError('--clear keeps the settings and --delete drops them; give only one of the two')
      if (flags.delete || flags.clear) {
        const kind = flags.clear ? 'clear' : 'delete'
        if (!bucket || pairs.length > 0)
          throw new UsageError(`--${kind} takes one bucket and no properties: "quorate bucket <bucket> --${kind}"`)
        return withNode(nodeFlags(command), io, (node) => dropKeys(node, io, bucket, kind, flags))
      }
      if (flags.withoutAbsent) throw new UsageError('--without-absent goes only with --delete or --clear')
      const changes = parseChanges(pairs, io)
      await withNode(nodeFlags(command), io, async (node) => {
        if (bucket === undefined) return listBuckets(node, io, all)
        if (pairs.length === 0) await showBucket(node, io, bucket)
        else await configureBucket(node, io, bucket, changes)
        const looksLikeProperty = propertyOf(/^([^=]*)=/.exec(bucket)?.[1] ?? '') !== undefined
        if ((pairs.length === 0 && VERBS.test(bucket)) || looksLikeProperty)
          printStatus(io, `these are the settings of a bucket named ${quote(bucket)}; ${USAGE}`)
      })
    })
}

async function applyFile(command: Command, io: CommandIo, path: string, dryRun: boolean): Promise<void> {
  // Imported on demand, because the schema of the settings is slow to load.
  const { readBucketFile } = await import('../admin/bucket-file.ts')
  const { applyBuckets } = await import('../admin/apply-buckets.ts')
  const wanted = await readBucketFile(path, io)
  await withNode(nodeFlags(command), io, (node) => applyBuckets(node, io, wanted, dryRun))
}

async function showBucket(node: NodeClient, io: CommandIo, bucket: string): Promise<void> {
  const answer = await node.ask('GET', bucketPath(bucket))
  const settings = expectJson(answer, BODY.settings, node.isJson)
  const [size] = node.isJson ? [] : await sizesOf(node, io, [bucket])
  await showSettings(node, io, size ? { ...settings, keys: size.keys, bytes: sizeCell(size.bytes) } : settings)
  // A node answers with the defaults for any name, even a mistyped one. Only its listing shows whether the bucket is
  // configured.
  const listing = await node.lookUp('/v1/buckets', BODY.buckets)
  if (listing === null || listing.buckets.some((one) => one.name === bucket)) return
  const defaults = `the bucket ${quote(bucket)} has no settings of its own, so these are the defaults`
  printStatus(io, `${defaults}; ${aboutFirstWrite(answer.headers.get('quorate-new-buckets'))}`)
}

/**
 * Says what the first write does to an unconfigured bucket. `policy` is the node's `--new-buckets`, which the node
 * omits if it is `siblings`.
 */
function aboutFirstWrite(policy: string | undefined): string {
  if (policy === undefined) return '"quorate bucket --all" lists it if it holds keys'
  if (policy === 'refuse') return 'if it holds no keys, writes are refused until it is configured'
  return `if it holds no keys, its first write sets conflict=${policy}`
}

async function configureBucket(node: NodeClient, io: CommandIo, bucket: string, changes: object): Promise<void> {
  const answer = await node.ask('PUT', bucketPath(bucket), { json: changes })
  const settings = expectJson(answer, BODY.settings, node.isJson)
  await showSettings(node, io, settings)
  await warnAboutBucket(node, io, bucket, settings.n)
  if ('standby' in changes) await reportStandbyChange(node, io, { bucket, answer, settings })
}

async function dropKeys(
  node: NodeClient,
  io: CommandIo,
  bucket: string,
  kind: 'delete' | 'clear',
  { yes, withoutAbsent }: BucketFlags,
): Promise<void> {
  const path = bucketPath(bucket)
  const [what, done] =
    kind === 'delete'
      ? [`the bucket ${quote(bucket)} and all its keys`, 'deleted']
      : [`all keys of the bucket ${quote(bucket)}`, 'cleared']
  const agrees = askerOf(io, yes)
  if (agrees && !(await agrees(`Delete ${what}? This cannot be undone.`)))
    throw new CommandError(`the bucket ${quote(bucket)} was not ${done}`)
  const query = withoutAbsent ? '?withoutAbsent=true' : ''
  const answer = await (kind === 'delete'
    ? node.ask('DELETE', path + query)
    : node.ask('POST', `${path}/clear${query}`))
  if (answer.status !== 204) throw failure(answer, node.isJson)
  if (node.isJson) await printJson(io, { bucket, [done]: true })
  else printStatus(io, `${done} the bucket ${quote(bucket)}`)
}

async function listBuckets(node: NodeClient, io: CommandIo, all: boolean): Promise<void> {
  const body = await node.askJson('GET', all ? '/v1/buckets?all=true' : '/v1/buckets', BODY.buckets)
  const { buckets } = body
  const names = buckets.map(({ name }) => name)
  const sizes = await sizesOf(node, io, names)
  // The sizes are a list of their own, because --apply refuses an unknown field in an entry of `buckets`.
  if (node.isJson) return printJson(io, { ...body, sizes })
  const hasEviction = buckets.some((one) => one.settings.eviction)
  const listed = settingsWhere(({ isListed = true }) => isListed).filter((name) => {
    const { group } = SETTINGS[name]
    if (group === 'storage') return name !== 'quotaBytes' && buckets.some((one) => name in one.settings)
    return group === 'basic' || hasEviction
  })
  const rows = buckets.map((one, at) => {
    const settings = withValues(one.settings)
    const size = [sizes[at]?.keys, sizeCell(sizes[at]?.bytes), sizeCell(settings.quotaBytes)]
    return [one.name, ...size, ...listed.map((name) => cell(settings[name]))]
  })
  await printTable(io, ['bucket', 'keys', 'bytes', 'quota', ...listed], rows)
  if (body.more) warn(io, 'there are more unconfigured buckets than a node lists')
  if (!all) {
    const shown = rows.length === 0 ? 'no bucket is configured' : 'only configured buckets are listed'
    printStatus(io, `${shown}; --all adds those that a first write made, which use the default settings`)
  } else if (rows.length === 0) printStatus(io, 'no bucket is configured or holds keys')
}

function showSettings(node: NodeClient, io: CommandIo, settings: ShownSettings): Promise<void> {
  if (node.isJson) {
    // A program may send the settings back to a node, which refuses unknown fields.
    return io.result.hold(settings, (result) => printExactJson(io, result.warnings.length > 0 ? result : settings))
  }
  const facts = Object.entries(withValues(settings)).map(([name, value]) => [name, cell(value)] as const)
  return printFacts(io, facts)
}

/**
 * Adds the setting `values` if it is `auto`. A node omits the setting both then and when values cannot move to disk.
 */
function withValues(settings: ShownSettings): ShownSettings {
  const all = withDefaults(settings)
  return placeOfValues(all) === 'auto' ? { ...settings, values: 'auto' } : settings
}

function sizeCell(bytes: unknown): Cell {
  return typeof bytes === 'number' ? formatSize(bytes) : null
}

function cell(value: unknown): Cell {
  if (value === null || value === undefined) return null
  return typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean'
    ? value
    : JSON.stringify(value)
}
