// Refuses to replace a file that holds keys with the export or backup of a bucket that does not exist. Reading such a
// bucket is no error for a node, so a mistyped name would give an empty file. A pattern that matches no bucket is
// refused even if there is no file to replace.

import { existsSync } from 'node:fs'
import { bodyIn } from '../../command/answers.ts'
import { CommandError } from '../../command/exit-status.ts'
import { BODY } from '../../command/bodies.ts'
import { quote } from '../../command/text.ts'
import { nearest } from '../../../support/spelling/match.ts'
import { chooses, isPattern } from '../bucket-patterns.ts'
import { holdsKeys } from '../bucket-reader.ts'
import { salvageBucket } from './bucket-lines.ts'
import { configuredBuckets, lookUpBucket } from '../buckets.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import type { Warn } from '../environment.ts'
import { earlierContents } from './earlier-contents.ts'
import type { Layout } from './layout.ts'
import { type DumpOptions, isSalvage, type DumpRun } from './run.ts'

type Job = Pick<DumpRun, 'file' | 'layout' | 'options' | 'connection'>

/** `path` is the file that the job would replace. */
export async function refuseUnknownBuckets(path: string, job: Job): Promise<void> {
  const { file, layout, options, connection } = job
  if (options.allowEmpty === true || layout.names.length === 0 || !existsSync(path)) return
  const configured = await configuredBuckets(connection)
  for (const name of layout.names) {
    if (layout.command === 'backup' && isPattern(name)) continue
    if (configured.has(name) || (await mayHoldKeys(name, job))) continue
    if (((await earlierContents(path))?.keys ?? 0) === 0) return
    const known = [...configured, ...(await listedBuckets(connection, isSalvage(options)))]
    const others = known.filter((other) => other !== name)
    const meant = nearest(name, others)
    const advice = meant === undefined ? 'check --bucket and --url' : `the nearest bucket is ${quote(meant)}`
    throw new CommandError(
      `the bucket ${quote(name)} has neither keys nor settings, so ${quote(file)} is kept as it is; ${advice}, or add --allow-empty to replace the file anyway`,
    )
  }
}

/** Makes the layout's listing throw if a pattern matches none of its buckets. A resumed run keeps its first listing. */
export function requiringMatches(layout: Layout, { allowEmpty }: DumpOptions, warn: Warn): Layout {
  return {
    ...layout,
    async list(connection) {
      const listing = await layout.list(connection)
      for (const pattern of layout.names.filter(isPattern)) {
        if (listing.buckets.some(({ name }) => chooses([pattern], name))) continue
        const cause = `no bucket matches ${quote(pattern)}`
        if (allowEmpty !== true)
          throw new CommandError(
            `${cause}, so nothing was saved; check --bucket and --url, or add --allow-empty to go on without it`,
          )
        warn(cause)
      }
      return listing
    },
  }
}

async function mayHoldKeys(name: string, { connection, options }: Job): Promise<boolean> {
  const bucket = await lookUpBucket(connection, name)
  const levels = options.r === undefined ? bucket.readLevels : [options.r]
  if (!isSalvage(options)) return holdsKeys(connection, { ...bucket, readLevels: levels })
  for await (const event of salvageBucket(connection, { bucket: name, prefix: '', levels, cursor: null })) {
    if (event.type === 'gap') return true
    if (event.type === 'records' && event.keys + event.lost.length > 0) return true
  }
  return false
}

/** The list only serves a suggestion, so it may be incomplete, and a refusal counts as an empty one. */
async function listedBuckets(connection: ClusterConnection, withoutQuorum: boolean): Promise<string[]> {
  const path = `/v1/buckets?all=true${withoutQuorum ? '&salvage=true' : ''}`
  const answer = await connection.ask({ method: 'GET', path })
  return bodyIn(answer, BODY.buckets)?.buckets.map(({ name }) => name) ?? []
}
