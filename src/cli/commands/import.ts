// `quorate import`: loads a JSON array or JSON lines into a bucket, with concurrent, idempotent writes. The file is
// read only as fast as the cluster accepts the items.

import { randomBytes } from 'node:crypto'
import { accessSync, constants, createReadStream, statSync } from 'node:fs'
import type { Readable } from 'node:stream'
import { InvalidArgumentError, type Command } from 'commander'
import type { Level } from '../../core/membership/bucket-settings.ts'
import type { BulkPut, PutResult } from '../bulk-put.ts'
import { print, printJson, printStatus, warn, type CommandIo } from '../command-io.ts'
import { CommandError, EXIT } from '../exit-status.ts'
import { unreadableFile } from '../file-errors.ts'
import { integer, level, secondsUpTo, ttl } from '../flag-values.ts'
import { toRecord, type ImportRecord, type KeyRule } from '../import-record.ts'
import { type JsonItem, jsonItems } from '../json-items.ts'
import { addNodeFlags, nodeFlags, originsOf } from '../node-command.ts'
import { startProgress } from '../progress.ts'
import { escapeText, quote } from '../terminal-text.ts'

interface ImportFlags {
  readonly bucket: string
  readonly keyField?: string
  readonly keyTemplate?: string
  readonly concurrency: number
  readonly w?: Level
  readonly ttl?: string
  readonly overwrite?: boolean
  readonly run?: string
  readonly retryFor: number
  readonly failuresMax: number
  readonly quiet?: boolean
}

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(command)
    .argument('<file>', 'a JSON array or JSON lines; "-" reads standard input')
    .requiredOption('--bucket <bucket>', 'the bucket to write to')
    .option(
      '--key-field <names>',
      'fields that make the key, joined by "/" (default: the item\'s "key", else its position)',
    )
    .option('--key-template <text>', 'the key with fields in braces, such as {country}/{name}')
    .option('--concurrency <count>', 'number of concurrent writes', integer(1, 1024), 32)
    .option('-w, --w <count>', 'replicas that each put waits for: a number, one, quorum or all', level)
    .option('--ttl <duration>', 'time until each value expires, such as 90s or 7d, or "none"; a number is seconds', ttl)
    .option('--overwrite', 'supersede existing values (reads each key first)')
    .option('--run <id>', 'resume an interrupted run without duplicating the items that it stored', runId)
    .option(
      '--retry-for <duration>',
      'how long to retry a write after transient failures; a number is seconds',
      secondsUpTo(3600),
      30,
    )
    .option('--failures-max <count>', 'stop after this many failed items', integer(1, 1_000_000_000), 100)
    .option('-q, --quiet', 'show no progress')
    .addHelpText('after', '\n--url may name several nodes, separated by commas; the load is shared among them.')
    .action(async (file: string, flags: ImportFlags) => {
      const { json = false } = nodeFlags(command)
      const { BulkPut } = await import('../bulk-put.ts')
      const headers: Record<string, string> = {}
      if (flags.w !== undefined) headers['quorate-w'] = String(flags.w)
      if (flags.ttl !== undefined) headers['quorate-ttl'] = flags.ttl
      if (flags.overwrite) headers['quorate-context'] = 'latest'
      const urls = originsOf(nodeFlags(command), io)
      const rule = keyRule(flags, io)
      const source = open(file, io)
      const bulk = new BulkPut({
        urls,
        bucket: flags.bucket,
        concurrency: flags.concurrency,
        headers,
        retryMs: flags.retryFor * 1000,
      })
      try {
        const importing = new Import(source, bulk, rule, flags, io)
        await importing.run()
        await importing.conclude(json)
      } finally {
        await bulk.close()
      }
    })
}

/** A run id starts each item's idempotency key, which has at most 64 characters. */
function runId(text: string): string {
  if (/^[!-~]{0,62}$/.test(text.trimStart()) && !/[",\\]/.test(text)) return text
  throw new InvalidArgumentError('Expected at most 62 ASCII characters, without spaces, quotes, commas or backslashes.')
}

interface Source {
  readonly chunks: Readable
  /** Null if the size is unknown. */
  readonly bytes: number | null
}

function open(file: string, io: CommandIo): Source {
  if (file === '-') return { chunks: io.stdin, bytes: null }
  try {
    const stat = statSync(file)
    if (stat.isDirectory()) throw new Error('it is a directory')
    accessSync(file, constants.R_OK)
    return { chunks: createReadStream(file), bytes: stat.size }
  } catch (error) {
    throw unreadableFile(file, error)
  }
}

function keyRule(flags: ImportFlags, io: CommandIo): KeyRule {
  if (flags.keyField !== undefined && flags.keyTemplate !== undefined) {
    throw new CommandError(EXIT.usage, 'give --key-field or --key-template, not both')
  }
  if (flags.keyTemplate !== undefined && !/\{[^{}]+\}/.test(flags.keyTemplate))
    warn(io, '--key-template has no {field}, so every item gets the same key')
  if (flags.keyTemplate !== undefined) return { type: 'template', template: flags.keyTemplate }
  return flags.keyField === undefined ? { type: 'own' } : { type: 'fields', fields: flags.keyField.split(',') }
}

class Import {
  readonly #source: Source
  readonly #bulk: BulkPut
  readonly #rule: KeyRule
  readonly #flags: ImportFlags
  readonly #io: CommandIo
  readonly #run: string
  readonly #counts = { items: 0, stored: 0, created: 0, withSiblings: 0, failed: 0, retries: 0 }
  readonly #reasons = new Map<string, number>()
  #bytesRead = 0
  #elapsedMs = 0
  #broken: string | null = null

  constructor(source: Source, bulk: BulkPut, rule: KeyRule, flags: ImportFlags, io: CommandIo) {
    this.#source = source
    this.#bulk = bulk
    this.#rule = rule
    this.#flags = flags
    this.#io = io
    this.#run = flags.run ?? randomBytes(6).toString('hex')
  }

  async run(): Promise<void> {
    // The id is printed first, because the user needs it if the run is interrupted.
    if (this.#flags.run === undefined)
      printStatus(this.#io, `run ${this.#run}: if it is interrupted, resume with --run ${this.#run}`)
    const startedAt = performance.now()
    const progress = await startProgress(this.#io, this.#flags.quiet ?? false)
    const items = this.#items()
    const show = (): void => {
      const seconds = (performance.now() - startedAt) / 1000
      const rate = Math.round(this.#counts.stored / Math.max(seconds, 0.001))
      const total = this.#source.bytes
      const fraction = total === null || total === 0 ? null : this.#bytesRead / total
      progress.update(fraction, `${this.#counts.stored} imported, ${rate}/s`)
    }
    const work = async (worker: number): Promise<void> => {
      // The workers share one generator, so each free worker takes the next item.
      for (;;) {
        // Malformed input stops all workers. Items that were read before it are still stored.
        const next = await items.next().catch((error: unknown) => {
          this.#broken = error instanceof Error ? error.message : String(error)
          return null
        })
        if (next === null || next.done === true || this.#counts.failed >= this.#flags.failuresMax) return
        const { item, index } = next.value
        const record = this.#read(item, index)
        if (record !== null) this.#count(await this.#bulk.put(record, `${this.#run}-${index}`, worker), record)
        // Also ends the workers that wait for input.
        if (this.#bulk.hasNoNode) return void this.#source.chunks.destroy()
        show()
      }
    }
    try {
      await Promise.all(Array.from({ length: this.#flags.concurrency }, (_, worker) => work(worker)))
    } finally {
      await items.return(undefined)
      progress.stop()
      this.#elapsedMs = performance.now() - startedAt
    }
  }

  /** Prints the summary. Throws if any item was not stored. */
  async conclude(json: boolean): Promise<void> {
    const { items, stored, created, withSiblings, failed, retries } = this.#counts
    const seconds = this.#elapsedMs / 1000
    const perSecond = Math.round(stored / Math.max(seconds, 0.001))
    const summary = {
      bucket: this.#flags.bucket,
      run: this.#run,
      items,
      stored,
      created,
      withSiblings,
      failed,
      retries,
      seconds,
      perSecond,
    }
    if (json) await printJson(this.#io, { ...summary, failures: Object.fromEntries(this.#reasons) })
    if (this.#bulk.hasNoNode) throw new CommandError(EXIT.failed, this.#bulk.unusable.join('\n'))
    for (const reason of this.#bulk.unusable) warn(this.#io, reason)
    if (!json) {
      const rate = `in ${seconds.toFixed(1)} s (${perSecond}/s)`
      const detail = `${created} new, ${stored - created} existing, ${withSiblings} with siblings, ${retries} retries, ${failed} failed`
      await print(
        this.#io,
        `${stored} of ${items} items imported into ${escapeText(this.#flags.bucket)} ${rate}: ${detail}\n`,
      )
    }
    if (failed === 0 && this.#broken === null) return
    for (const [reason, count] of [...this.#reasons].slice(0, 10)) printStatus(this.#io, `  ${count} × ${reason}`)
    if (this.#broken !== null) printStatus(this.#io, `  the input is broken: ${this.#broken}`)
    if (failed >= this.#flags.failuresMax)
      printStatus(this.#io, `  stopped at --failures-max ${this.#flags.failuresMax}`)
    throw new CommandError(
      EXIT.failed,
      `import incomplete; run it again with --run ${this.#run}: stored items are not written twice`,
    )
  }

  async *#items(): AsyncGenerator<{ readonly item: JsonItem; readonly index: number }, void> {
    let index = 0
    for await (const batch of jsonItems(this.#counted())) {
      for (const item of batch) yield { item, index: index++ }
    }
  }

  async *#counted(): AsyncGenerator<Uint8Array> {
    for await (const chunk of this.#source.chunks as AsyncIterable<Uint8Array>) {
      yield chunk
      this.#bytesRead += chunk.byteLength
    }
  }

  #read({ bytes, line }: JsonItem, index: number): ImportRecord | null {
    this.#counts.items++
    try {
      return toRecord(bytes, index, this.#rule)
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error)
      this.#count({ type: 'failed', reason, retries: 0 }, `item ${index}, line ${line}`)
      return null
    }
  }

  #count(result: PutResult, what: string | ImportRecord): void {
    this.#counts.retries += result.retries
    if (result.type === 'stored') {
      this.#counts.stored++
      if (result.created) this.#counts.created++
      if (result.siblings > 1) this.#counts.withSiblings++
      return
    }
    this.#counts.failed++
    const known = this.#reasons.get(result.reason)
    // The map is bounded, because reasons that name a key are all different.
    if (known !== undefined || this.#reasons.size < 100) this.#reasons.set(result.reason, (known ?? 0) + 1)
    if (this.#counts.failed > 3 || this.#bulk.hasNoNode) return
    printStatus(this.#io, `${typeof what === 'string' ? what : `key ${quote(what.key)}`}: ${result.reason}`)
  }
}
