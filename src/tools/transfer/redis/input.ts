// A Redis database as the `Input` of an import: scans its servers in turn, and accounts for every key that is left out
// or copied with a difference.

import { isUtf8 } from 'node:buffer'
import { counted, escapeText, quote } from '../../command/text.ts'
import type { Environment } from '../environment.ts'
import type { Input, InputItem, InputSummary } from '../import-input.ts'
import { BrokenInput } from '../input/item.ts'
import type { RedisAddress } from './address.ts'
import { type Finding, findingsAfter, findingsBefore, otherDatabasesOf } from './findings.ts'
import { EXPIRY_SHORTENED, type KeyOptions, readKeys } from './keys.ts'
import { RedisServer, SourceError } from './server.ts'
import { type Survey, surveyOf } from './survey.ts'

export interface RedisInputOptions extends KeyOptions {
  /** A dry run is meant for a source that is in use, so it does not report what changes meanwhile. */
  readonly isDryRun: boolean
}

type RecordItem = InputItem & { readonly type: 'record' }

/** The most keys that are named for each reason; the rest are only counted. */
const KEYS_NAMED_MAX = 100
const KEY_BYTES_SHOWN = 200

export class RedisInput implements Input {
  /** The number of keys that fit, by type. */
  readonly types: Record<string, number> = {}
  readonly #skips = new KeysByReason()
  readonly #differences = new KeysByReason()
  readonly #problems: string[] = []
  readonly #survey: Survey
  readonly #options: RedisInputOptions
  readonly #env: Environment
  #server: RedisServer | null = null
  #vanished = 0

  constructor(survey: Survey, options: RedisInputOptions, env: Environment) {
    this.#survey = survey
    this.#options = options
    this.#env = env
  }

  async *items(): AsyncGenerator<RecordItem, void> {
    this.#report(findingsBefore(this.#survey))
    try {
      for (const { address } of this.#survey.servers) yield* this.#itemsOf(address)
      if (!this.#options.isDryRun) this.#report(findingsAfter(this.#survey, await surveyOf(this.#survey.address)))
    } catch (error) {
      throw error instanceof SourceError ? new BrokenInput(error.message) : error
    }
  }

  stop(): void {
    this.#server?.[Symbol.dispose]()
  }

  async *#itemsOf(address: RedisAddress): AsyncGenerator<RecordItem, void> {
    using server = await RedisServer.open(address)
    this.#server = server
    for await (const outcome of readKeys(server, this.#options)) {
      if (outcome.type === 'record') {
        this.types[outcome.kind] = (this.types[outcome.kind] ?? 0) + 1
        for (const difference of outcome.differences) this.#noteDifference(outcome.key, difference)
        yield { type: 'record', label: outcome.kind, record: outcome.record }
      } else if (outcome.type === 'skipped') this.#skip(outcome.key, outcome.reason)
      else this.#vanished++
    }
  }

  #report(findings: Iterable<Finding>): void {
    for (const { type, text } of findings) {
      if (type === 'problem') this.#problems.push(text)
      this.#env.warn(text)
    }
  }

  #skip(key: string, reason: string): void {
    if (this.#skips.add(reason, key)) this.#env.note(`key ${quote(textOf(key))} is skipped: ${escapeText(reason)}`)
  }

  #noteDifference(key: string, difference: string): void {
    if (this.#differences.add(difference, key)) this.#env.warn(`key ${quote(textOf(key))} has ${difference}`)
  }

  summary(): InputSummary {
    const skips = [...this.#skips.groups]
    const differences = [...this.#differences.groups]
    const skipped = skips.reduce((sum, [, { count }]) => sum + count, 0)
    // Nobody will miss an expiry after 100 years, but a field that outlives its expiry is wrong data.
    const wrong = differences.filter(([what]) => what !== EXPIRY_SHORTENED)
    const problems = [...this.#problems, ...wrong.map(([what, { count }]) => `${counted(count, 'key')} with ${what}`)]
    return {
      skipped,
      problems,
      json: {
        types: this.types,
        skipped,
        skips: Object.fromEntries(skips),
        vanished: this.#vanished,
        differences: Object.fromEntries(differences),
        otherDatabases: Object.fromEntries(otherDatabasesOf(this.#survey)),
        problems,
      },
      lines: [
        ...skips.map(([reason, { count }]) => `${counted(count, 'key')} skipped: ${escapeText(reason)}`),
        ...(this.#vanished > 0 ? [`${counted(this.#vanished, 'key')} expired or deleted meanwhile`] : []),
        ...problems.map((problem) => `problem: ${problem}`),
      ],
    }
  }
}

class KeysByReason {
  readonly groups = new Map<string, { count: number; readonly keys: string[] }>()

  /** Counts the key, and returns whether it is among the first `KEYS_NAMED_MAX` with this reason, which are named. */
  add(reason: string, key: string): boolean {
    const group = this.groups.get(reason) ?? { count: 0, keys: [] }
    this.groups.set(reason, group)
    if (++group.count > KEYS_NAMED_MAX) return false
    group.keys.push(textOf(key))
    return true
  }
}

/** Formats a key for messages. A key that is not UTF-8 gets `\x` escapes, as in redis-cli. */
function textOf(key: string): string {
  const bytes = Buffer.from(key, 'latin1')
  const text = isUtf8(bytes)
    ? bytes.toString('utf8', 0, KEY_BYTES_SHOWN)
    : key.slice(0, KEY_BYTES_SHOWN).replace(/[^ -~]/g, (byte) => `\\x${Buffer.from(byte, 'latin1').toString('hex')}`)
  return key.length > KEY_BYTES_SHOWN ? `${text}…` : text
}
