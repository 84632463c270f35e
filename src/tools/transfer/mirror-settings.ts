// Makes a standby follow its source's changes of TTL and quota. Neither affects the mirror's own writes, so a stale
// value would show only after a failover, when clients' writes are refused or expire.
//
// An operator may give the standby a value of its own, so making the two equal would be wrong. Instead the mirror records
// the source's values with its position, and repeats a change only on a standby that still has the recorded value.

import { bucketPath } from '../../clients/client/transport/http.ts'
import { shellWord } from '../../support/shell-word.ts'
import { failure } from '../command/answers.ts'
import { asResult, CommandError } from '../command/exit-status.ts'
import { quote } from '../command/text.ts'
import type { Settings } from './buckets.ts'
import type { ClusterConnection } from './cluster-connection.ts'
import type { Warn } from './environment.ts'
import { standbyStateOf } from './mirror-bucket.ts'
import { textOf } from './setting-changes.ts'

const FOLLOWED = ['ttlSeconds', 'quotaBytes'] as const
type Followed = (typeof FOLLOWED)[number]
export type FollowedSettings = Readonly<Record<Followed, number | null>>

/** How long a change is retried. No keys are copied meanwhile, so this limit holds whatever `--retry-for` says. */
const CHANGE_RETRY_MS = 5000
/** How often the standby is read again because somebody else has changed its settings, such as another shard. */
const ATTEMPTS_MAX = 3
/** How often the standby is compared with a source that has not changed, and so how often a failed change is retried. */
const COMPARE_MS = 60_000

export function followedIn(settings: Settings): FollowedSettings {
  const valueOf = (name: Followed): number | null => (typeof settings[name] === 'number' ? settings[name] : null)
  return { ttlSeconds: valueOf('ttlSeconds'), quotaBytes: valueOf('quotaBytes') }
}

export class SettingsFollower {
  /** The source's values, apart from the changes that the standby still needs. */
  recorded: FollowedSettings
  /** Why the standby lacks a change; null if it lacks none. */
  flaw: string | null = null
  readonly #connection: ClusterConnection
  readonly #bucket: string
  readonly #warn: Warn
  /** The warnings of the last comparison, which the next one does not repeat. */
  #warnings: readonly string[] = []
  /** The source's values in the last comparison, and its time by `performance.now()`. */
  #compared: { readonly source: FollowedSettings; readonly at: number } | null = null

  constructor(connection: ClusterConnection, bucket: string, recorded: FollowedSettings, warn: Warn) {
    this.#connection = connection
    this.#bucket = bucket
    this.recorded = recorded
    this.#warn = warn
  }

  isDue(source: FollowedSettings): boolean {
    const last = this.#compared
    return last === null || differing(last.source, source).length > 0 || performance.now() >= last.at + COMPARE_MS
  }

  /** Repeats the source's changes, and warns of the differences that stay. It changes nothing outside the standby `epoch`. */
  async follow(source: FollowedSettings, epoch: number): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const standby = await standbyStateOf(this.#connection, this.#bucket, 'one')
      if (standby.epoch !== epoch) return
      const held = followedIn(standby.settings)
      const due = differing(held, source).filter((name) => held[name] === this.recorded[name])
      const error = due.length === 0 ? null : await this.#change(picked(source, due), standby.etag)
      if (error?.problemCode === 'precondition-failed' && attempt < ATTEMPTS_MAX) continue
      const own = differing(held, source).filter((name) => !due.includes(name))
      this.recorded = error === null ? source : { ...source, ...picked(held, due) }
      this.flaw = error && this.#describeFailure(error, source, due)
      this.#compared = { source, at: performance.now() }
      this.#report([own.length === 0 ? null : this.#describeDifference(held, source, own), this.flaw])
      return
    }
  }

  /** The condition keeps the change from replacing an operator's, and from following a failover. */
  async #change(changes: Partial<FollowedSettings>, etag: string): Promise<CommandError | null> {
    const request = {
      method: 'PUT',
      path: bucketPath(this.#bucket),
      headers: { 'if-match': etag },
      json: changes,
    } as const
    const answer = await this.#connection.ask(request, CHANGE_RETRY_MS).catch(asResult(CommandError))
    this.#connection.signal.throwIfAborted()
    if (answer instanceof CommandError) return answer
    return answer.status === 200 ? null : failure(answer)
  }

  #describeFailure(error: CommandError, source: FollowedSettings, names: readonly Followed[]): string {
    const cause = error.problemCode === 'forbidden' ? 'its token lacks the scope admin' : error.message.split('\n')[0]
    return `the source now has ${pairsOf(source, names)}, but the mirror could not change the standby ${quote(this.#bucket)}: ${cause}. ${this.#advice(source, names)}`
  }

  #describeDifference(held: FollowedSettings, source: FollowedSettings, names: readonly Followed[]): string {
    return `the standby ${quote(this.#bucket)} keeps ${pairsOf(held, names)}, although the source has ${pairsOf(source, names)}. ${this.#advice(source, names)}`
  }

  #advice(source: FollowedSettings, names: readonly Followed[]): string {
    return `To make them equal, let an administrator of the target run: quorate bucket ${shellWord(this.#bucket)} ${pairsOf(source, names)}`
  }

  #report(findings: readonly (string | null)[]): void {
    const warnings = findings.filter((finding) => finding !== null)
    for (const warning of warnings) if (!this.#warnings.includes(warning)) this.#warn(warning)
    this.#warnings = warnings
  }
}

function differing(a: FollowedSettings, b: FollowedSettings): Followed[] {
  return FOLLOWED.filter((name) => a[name] !== b[name])
}

function picked(settings: FollowedSettings, names: readonly Followed[]): Partial<FollowedSettings> {
  return Object.fromEntries(names.map((name) => [name, settings[name]]))
}

function pairsOf(settings: FollowedSettings, names: readonly Followed[]): string {
  return names.map((name) => `${name}=${textOf(settings[name])}`).join(' ')
}
