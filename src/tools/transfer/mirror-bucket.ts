// The state of a mirror's bucket in the catalog: creates the standby, and looks up its epoch and its generation.

import { bucketPath } from '../../clients/client/transport/http.ts'
import { shellWord } from '../../support/shell-word.ts'
import { type Answer, bodyIn, expectJson, failure as errorOf } from '../command/answers.ts'
import { BODY } from '../command/bodies.ts'
import { CommandError } from '../command/exit-status.ts'
import { escapeText, quote } from '../command/text.ts'
import { holdsKeys } from './bucket-reader.ts'
import { type Bucket, configuredBuckets, isStandby, lookUpBucket, type Settings } from './buckets.ts'
import type { ClusterConnection } from './cluster-connection.ts'

const IF_NEW = { 'if-none-match': '*' }

/** Creates a bucket that does not exist as a standby with the source's settings, and refuses one of another mode. */
export async function prepareTarget(connection: ClusterConnection, { name, settings }: Bucket): Promise<Bucket> {
  let node: string | undefined
  const isConfigured = (await configuredBuckets(connection)).has(name)
  if (!isConfigured && !(await holdsKeys(connection, await lookUpBucket(connection, name)))) {
    const json = { ...settings, standby: true }
    const answer = await connection.ask({ method: 'PUT', path: bucketPath(name), headers: IF_NEW, json })
    // With 412, another process has just created it, such as another shard.
    if (answer.status !== 412 && bodyIn(answer, BODY.settings) === null) {
      const { message, status } = errorOf(answer)
      const advice = `or create it with the source's settings, such as: quorate bucket ${shellWord(name)} conflict=${escapeText(String(settings['conflict']))} standby=true`
      throw new CommandError(`cannot create ${quote(name)}: ${message}\nfix the cause, ${advice}`, status)
    }
    node = answer.origin
  }
  const bucket = await lookUpBucket(connection, name, node)
  const [held, wanted] = [bucket.settings, settings].map(({ conflict }) => escapeText(String(conflict)))
  if (held !== wanted)
    throw new CommandError(
      `the bucket ${quote(name)} has conflict=${held}, but the source has conflict=${wanted}; delete the bucket, or create it in that mode`,
    )
  return bucket
}

/** See `core/membership/standby.ts`. */
export interface StandbyState {
  readonly epoch: number
  readonly settings: Settings
  /** The ETag of the settings. */
  readonly etag: string
}

/** Nodes learn of a change at slightly different times, so `all` returns the latest state that any of them reports. */
export async function standbyStateOf(
  connection: ClusterConnection,
  bucket: string,
  nodes: 'one' | 'all',
): Promise<StandbyState> {
  const stateIn = (answer: Answer): StandbyState => {
    const settings = expectJson(answer, BODY.settings)
    const epoch = Number(answer.headers.get('quorate-standby-epoch') ?? -1)
    return { epoch, settings, etag: answer.headers.get('etag') ?? '' }
  }
  const first = await connection.askWithQuorum(bucketPath(bucket))
  const others = nodes === 'all' ? await connection.askEach(bucketPath(bucket)) : []
  const latest = [first, ...others].map(stateIn).reduce((a, b) => (b.epoch > a.epoch ? b : a))
  if (latest.epoch >= 0) return latest
  throw new CommandError('the mirror needs the header Quorate-Standby-Epoch; let your proxy pass it on')
}

/** Returns the bucket's standby epoch. Throws unless it is a standby. */
export async function requireStandby(connection: ClusterConnection, bucket: string): Promise<number> {
  const state = await standbyStateOf(connection, bucket, 'all')
  if (isStandby(state)) return state.epoch
  throw new CommandError(
    `the bucket ${quote(bucket)} is not a standby, so its clients may be writing it, and the mirror leaves it as it is. After a failover or a move, this mirror is no longer needed. If the source should overwrite this bucket, run this in the target: quorate bucket ${shellWord(bucket)} standby=true`,
  )
}

/**
 * Returns the bucket's generation, which rises with every clear or deletion. Nodes learn of a new generation at
 * slightly different times, so `all` returns the highest that any of them reports.
 */
export async function generationOf(
  connection: ClusterConnection,
  bucket: string,
  nodes: 'one' | 'all',
): Promise<number> {
  const answer = await connection.askWithQuorum(bucketPath(bucket))
  expectJson(answer, BODY.settings)
  const others = nodes === 'all' ? await connection.askEach(bucketPath(bucket)) : []
  const generations = [answer, ...others].flatMap(({ headers }) => headers.get('quorate-generation') ?? [])
  if (generations.length > 0) return Math.max(...generations.map(Number))
  throw new CommandError('the mirror needs the header Quorate-Generation; let your proxy pass it on')
}
