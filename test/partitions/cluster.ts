// What a schedule needs of a cluster. `simulated.ts` and `real.ts` implement it.

import type { Model } from './model.ts'
import type { Settings } from './schedule.ts'

export interface Machines {
  /** Cuts exactly the links that are cut in the model. */
  setLinks(model: Model): Promise<void>
  crash(node: string, how: 'kill' | 'power-cut'): Promise<void>
  /** Resolves once the node serves. */
  restart(node: string): Promise<void>
  /** The members to which the node has a working link, and the node itself. */
  reachedBy(node: string): Promise<readonly string[]>
  sleep(milliseconds: number): Promise<void>
}

export interface Found {
  /** The siblings. There are none if the key was not found. */
  readonly values: readonly string[]
  readonly context: string | undefined
  /** Null if the key was not found. */
  readonly etag: string | null
}

export interface Stored {
  /** The id of the new version. */
  readonly version: string
  /** The receipt's guarantee. Null if a busy machine held up the write for so long that a replica may have been late. */
  readonly guarantee: string | null
}

/** One key of a bucket that has the schedule's settings. A request that fails resolves with null or false. */
export interface Cluster extends Machines {
  readonly primaries: readonly string[]
  get(through: string, r?: 'all'): Promise<Found | null>
  put(through: string, value: string, context?: string, ttlMs?: number): Promise<Stored | null>
  /** Writes only if the key has this ETag, or with null if it has no value. Resolves with whether that passed. */
  putIf(through: string, value: string, etag: string | null): Promise<boolean>
  delete(through: string, context?: string): Promise<boolean>
  /** Adds 1, and resolves with the sum. */
  increment(through: string): Promise<number | null>
  /** The ids of the versions in the node's own copy. Unlike a read, this repairs nothing. */
  versionsOn(node: string): Promise<readonly string[]>
  hintsOn(node: string): Promise<number>
  /** Writes another key of the same partition, which expires after `ttlMs`. */
  putNeighbour(through: string, ttlMs: number): Promise<boolean>
  loseCopy(node: string): Promise<boolean>
  /** Resumes hinted handoff and anti-entropy if they are listed, and otherwise pauses them. */
  setRepairs(node: string, repairs: Settings['repairs']): Promise<void>
}
