// Runs `quorate import`: feeds the records of a file, or of another `Input`, to a `BucketWriter`, only as fast as the
// cluster takes them, and reports what could not be read or written.

import { randomBytes } from 'node:crypto'
import { accessSync, constants, createReadStream, statSync } from 'node:fs'
import type { Readable } from 'node:stream'
import { CommandError, UsageError } from '../command/exit-status.ts'
import { unreadableFile } from '../command/file-errors.ts'
import { counted, escapeText, quote } from '../command/text.ts'
import { messageOf } from '../../errors.ts'
import { BucketWriter, type WriterOptions } from './bucket-writer.ts'
import type { Outcome } from './record-job.ts'
import type { Bucket } from './buckets.ts'
import { type ClusterConnection, ReplacedError } from './cluster-connection.ts'
import { dryRunOfFile } from './dry-run.ts'
import type { Environment } from './environment.ts'
import { evictionWarning, Expiries } from './evictions.ts'
import type { Input } from './import-input.ts'
import { InputChecks } from './input-checks.ts'
import { toUtf8 } from './input/decoding.ts'
import { BrokenInput } from './input/item.ts'
import { type InputOptions, readRecords } from './input/read-records.ts'
import type { Header } from './input/table-layout.ts'
import { type KeyRule, ruleOfFields, ruleOfTemplate } from './input/to-record.ts'
import { lookUpTarget } from './new-bucket.ts'
import { isStandardInput } from './source.ts'
import { oncePerIteration, Stopwatch, Tally } from './summary.ts'

export interface WriteOptions extends Pick<WriterOptions, 'concurrency' | 'w'> {
  readonly ttl?: string
  readonly overwrite?: boolean
  readonly keyPosition?: boolean
  readonly failuresMax: number
  readonly run?: string
}

export interface ImportOptions extends WriteOptions, Omit<InputOptions, 'name' | 'rule' | 'onHeader'> {
  readonly bucket?: string
  readonly dryRun?: boolean
  readonly keyField?: string
  readonly keyTemplate?: string
}

export interface ImportEnvironment extends Environment {
  /** Until the result is disposed of, a request to end the process calls `listener` instead. */
  readonly onInterrupt: (listener: () => void) => Disposable
}

/** How long an interrupted import waits for the writes in flight. */
const INTERRUPT_GRACE_MS = 3000

const POSITION_IS_TAKEN: Outcome = {
  type: 'failed',
  reason: 'its position has another value or expiry in the bucket; use another bucket, or replace it with --overwrite',
}

export async function runImport(file: string, options: ImportOptions, env: ImportEnvironment): Promise<void> {
  const input = { ...options, name: file, rule: keyRule(options) }
  const isPiped = await isStandardInput(file)
  const source = isPiped ? { chunks: env.input, bytes: 0 } : open(file)
  try {
    if (!isPiped) await refuseOtherFormats(file, options.encoding)
    if (options.dryRun) return await dryRunOfFile(fileInput(source, input), options, env)
    if (options.bucket === undefined) throw new UsageError("error: required option '--bucket <bucket>' not specified")
    await using connection = await env.connect()
    connection.hasLowPriority = true
    const bucket = await lookUpTarget(connection, options.bucket)
    await new Import(connection, bucket, fileInput(source, input), options, env).run()
  } finally {
    source.chunks.destroy()
  }
}

interface Source {
  readonly chunks: Readable
  /** 0 if the size is unknown. */
  readonly bytes: number
}

function open(file: string): Source {
  try {
    const stat = statSync(file)
    if (stat.isDirectory()) throw new Error('it is a directory')
    accessSync(file, constants.R_OK)
    // The listener only prevents an unhandled event. Iterating over the stream throws the error, even an earlier one.
    return { chunks: createReadStream(file).on('error', () => {}), bytes: stat.size }
  } catch (error) {
    // The name may be a mistyped URL with a password, which the message must not show.
    throw unreadableFile(file.replace(/:.*@/s, ':…@'), error)
  }
}

/**
 * Throws if the file is in a format that an import cannot read, such as a Redis snapshot. This check comes first, so
 * that the user is not told to name a bucket or start a node in vain.
 */
async function refuseOtherFormats(file: string, encoding: string | undefined): Promise<void> {
  if (!statSync(file).isFile()) return
  const head = createReadStream(file, { start: 0 })
  try {
    await toUtf8(head, encoding, () => {}).next()
  } catch (error) {
    // The import itself reports any other error.
    if (error instanceof UsageError) throw error
  } finally {
    head.destroy()
  }
}

function fileInput({ chunks, bytes }: Source, options: InputOptions): Input {
  let bytesRead = 0
  let header: Header | undefined
  async function* read(): AsyncGenerator<Uint8Array> {
    try {
      for await (const chunk of chunks as AsyncIterable<Uint8Array>) {
        bytesRead += chunk.byteLength
        yield chunk
      }
    } catch (error) {
      throw new BrokenInput(`reading it failed: ${messageOf(error)}`)
    }
  }
  return {
    items: (notify) => readRecords(read(), { ...options, onHeader: (row) => (header = row) }, notify),
    summary: () => (header ? { json: { header } } : {}),
    fraction: () => (bytes === 0 ? null : bytesRead / bytes),
    stop: () => chunks.destroy(),
  }
}

function keyRule({ keyField, keyTemplate, keyPosition, entries }: ImportOptions): KeyRule {
  if ([keyField, keyTemplate, keyPosition, entries].filter((option) => option !== undefined).length > 1)
    throw new UsageError('give only one of --key-field, --key-template, --key-position and --entries')
  if (keyPosition === true) return 'position'
  if (keyField !== undefined) return ruleOfFields(keyField.split(','))
  const rule = keyTemplate === undefined ? null : ruleOfTemplate(keyTemplate)
  if (rule?.length === 1) throw new UsageError('--key-template has no {field}, so every item would get the same key')
  return rule
}

export class Import {
  readonly #connection: ClusterConnection
  readonly #bucket: Bucket
  readonly #input: Input
  readonly #options: WriteOptions
  readonly #env: ImportEnvironment
  readonly #tally: Tally
  readonly #stopwatch = new Stopwatch()
  readonly #checks: InputChecks
  /** Null unless the bucket is a cache. */
  readonly #expiries: Expiries | null
  /** Why items that were written may be gone again. */
  #loss: string | null = null
  #items = 0
  #broken: string | null = null
  #isInterrupted = false

  constructor(
    connection: ClusterConnection,
    bucket: Bucket,
    input: Input,
    options: WriteOptions,
    env: ImportEnvironment,
  ) {
    this.#connection = connection
    this.#bucket = bucket
    this.#input = input
    this.#options = options
    this.#env = env
    this.#tally = new Tally(env, options.failuresMax)
    this.#checks = new InputChecks(bucket, options.overwrite === true, env.warn)
    this.#expiries = bucket.settings['eviction'] === true ? new Expiries(bucket, options.ttl) : null
  }

  /** Prints the summary. Throws if any item was not stored. */
  async run(): Promise<void> {
    const { overwrite, keyPosition, concurrency, w, ttl } = this.#options
    const tally = this.#tally
    const progress = await this.#env.startProgress()
    const show = oncePerIteration(() => {
      const fraction = this.#input.fraction?.() ?? null
      progress.update(fraction, `${tally.stored} imported, ${this.#stopwatch.rate(tally.stored)}/s`)
    })
    const writer = new BucketWriter(this.#connection, this.#bucket, {
      // A position does not identify an item, so another value there is another item, and not an older version.
      policy: overwrite === true ? 'replace' : keyPosition === true && !this.#bucket.hasSiblings ? 'keep' : 'add',
      concurrency,
      isBulk: true,
      w,
      ttl,
      // Without `--overwrite`, reads fall back to R=1, because a sloppy write succeeds with fewer primary replicas than
      // a quorum read needs.
      readLevels: overwrite === true ? this.#bucket.readLevels : [...this.#bucket.readLevels, 1],
      onConversion: this.#env.warn,
      onOutcome: (outcome, key, label) => {
        tally.add(outcome.type === 'kept' ? POSITION_IS_TAKEN : outcome, () => `${label}, key ${quote(key)}`)
        show()
        if (!tally.mustStop) return
        writer.stop()
        this.#input.stop?.()
      },
    })
    const interruption = Promise.withResolvers<void>()
    using _ = this.#env.onInterrupt(() => {
      this.#interrupt(writer)
      interruption.resolve()
    })
    try {
      // A read of a named pipe cannot be cancelled, so an interruption does not wait for it.
      await Promise.race([this.#feed(writer), interruption.promise])
      await writer.finish()
      if (tally.failed === 0 && !this.#isInterrupted) {
        await this.#lookForLosses()
        await this.#connection.confirm()
      }
    } catch (error) {
      const isAborted = this.#isInterrupted && error instanceof CommandError && !(error instanceof ReplacedError)
      if (!isAborted) throw error
    } finally {
      writer.stop()
      progress.stop()
    }
    await this.#conclude()
  }

  async #lookForLosses(): Promise<void> {
    const { stored, created, unchanged } = this.#tally
    const replaced = stored - created - unchanged
    if (replaced > 0 && this.#checks.mayMissDuplicates)
      this.#loss = `${counted(replaced, 'item')} replaced a value, perhaps that of an earlier item; --overwrite accepts that`
    const lasting = stored - this.#checks.duplicates - (this.#expiries?.due ?? 0)
    this.#loss = (await evictionWarning(this.#connection, this.#bucket, lasting)) ?? this.#loss
  }

  #interrupt(writer: BucketWriter): void {
    this.#isInterrupted = true
    writer.stop()
    this.#input.stop?.()
    setTimeout(() => this.#connection.abort(), INTERRUPT_GRACE_MS).unref()
  }

  get #mustStop(): boolean {
    return this.#isInterrupted || this.#tally.mustStop
  }

  /**
   * Passes the input's records to the writer. If the input turns out to be broken, the earlier items are still stored.
   */
  async #feed(writer: BucketWriter): Promise<void> {
    try {
      for await (const item of this.#input.items(this.#checks.notify)) {
        if (this.#mustStop) return
        this.#items++
        const entry = this.#checks.checked(item)
        const { label } = entry
        if (entry.type === 'bad') this.#tally.add({ type: 'failed', reason: entry.reason }, () => label)
        else {
          this.#expiries?.add(entry.record)
          await writer.add(entry.record, label)
        }
        if (this.#mustStop) return
      }
    } catch (error) {
      if (!(error instanceof BrokenInput)) throw error
      if (!this.#mustStop) this.#broken = error.message
    }
  }

  async #conclude(): Promise<void> {
    const { run = randomBytes(6).toString('hex') } = this.#options
    const bucket = this.#bucket.name
    const { skipped = 0, problems = [], json: more, lines = [] } = this.#input.summary?.() ?? {}
    const { stored, created, unchanged, withSiblings, expired, failed, reasons } = this.#tally
    const { retries } = this.#connection
    const items = this.#items + skipped
    const { duplicates } = this.#checks
    // These were queued or in flight when the import stopped.
    const unfinished = this.#items - stored - expired - failed
    const earlyEnd = this.#earlyEnd()
    const failure = this.#failureOf(skipped, problems)
    if (items === 0 && failure === null) this.#env.warn('the input holds no items')
    this.#checks.finish()
    const counts = { items, stored, created, unchanged, withSiblings, duplicates, expired, failed, unfinished, retries }
    const failures = Object.fromEntries(reasons)
    const complete = failure === null
    const json = { bucket, run, complete, ...counts, ...this.#stopwatch.json(stored), failures, ...more }
    const details = [
      `${created} new`,
      `${stored - created} existing${unchanged > 0 ? ` (${unchanged} unchanged)` : ''}`,
      `${withSiblings} with siblings`,
      ...(duplicates > 0 ? [counted(duplicates, 'duplicate key')] : []),
      ...(expired > 0 ? [`${expired} expired`] : []),
      ...(unfinished > 0 ? [`${unfinished} unfinished`] : []),
      `${retries} ${retries === 1 ? 'retry' : 'retries'}`,
      `${failed} failed`,
    ]
    const done = `${stored} of ${counted(items, 'item')} imported into ${escapeText(bucket)} ${this.#stopwatch.describe(stored)}`
    const ending = earlyEnd === null ? [] : [`${earlyEnd}, so the input may have more items`]
    await this.#env.summarize(json, [`${done}: ${details.join(', ')}`, ...lines, ...ending].join('\n  '))
    if (failure === null) return
    this.#tally.printReasons()
    if (this.#broken !== null) this.#env.note(`  the input is broken: ${this.#broken}`)
    throw new CommandError(failure)
  }

  /** Why the input was not read to its end, or null if it was. */
  #earlyEnd(): string | null {
    if (this.#isInterrupted) return 'the import was interrupted'
    if (this.#tally.isFull) return 'the import stopped at the bucket’s quota'
    if (this.#tally.mustStop) return 'the import stopped after too many failures'
    return this.#broken === null ? null : 'reading failed'
  }

  /** The last line of an import that is not complete, or null if it is. */
  #failureOf(skipped: number, problems: readonly string[]): string | null {
    const again = 'run it again: stored items are not written twice'
    if (this.#isInterrupted) return `import interrupted; ${again}`
    if (this.#tally.failed > 0 || this.#broken !== null) return `import incomplete; fix the cause and ${again}`
    if (this.#loss !== null) return `import incomplete: ${this.#loss}`
    if (problems.length > 0) return `import may be incomplete or out of date; fix the source's problems and ${again}`
    return skipped > 0 ? `import incomplete: all but ${counted(skipped, 'skipped key')} were copied` : null
  }
}
