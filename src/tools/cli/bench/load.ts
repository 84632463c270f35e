// What the loads of `quorate bench` have in common: their phases, and how they name, expire and delete their keys.

import { randomBytes } from 'node:crypto'
import { kvPath } from '../../../clients/client/transport/http.ts'
import type { NodeClient } from '../connection/node-client.ts'

export interface LoadShape {
  readonly bucket: string
  /** At least `concurrency`. */
  readonly keys: number
  readonly valueBytes: number
  readonly concurrency: number
  readonly durationMs: number
}

export abstract class Load<Result, Shape extends LoadShape = LoadShape> {
  /** Unique to a run, so that no existing key is touched. */
  readonly keyPrefix: string = `bench-${randomBytes(6).toString('hex')}-`
  protected readonly shape: Shape
  protected readonly value: Buffer
  protected isStopped = false

  constructor(shape: Shape) {
    this.shape = shape
    this.value = randomBytes(shape.valueBytes)
  }

  /** Makes the requests that are not measured. Throws if the load cannot run. */
  abstract prepare(): Promise<void>
  /** `onProgress` gets the fraction of the duration that has passed. */
  abstract measure(onProgress: (fraction: number) => void): Promise<Result>
  /** Deletes the keys that were written. Returns false if some may remain. */
  abstract cleanUp(): Promise<boolean>

  /** Ends `prepare` and `measure` after the requests in flight. */
  stop(): void {
    this.isStopped = true
  }
}

export interface Key {
  readonly path: string
  /** The causal context for the key's next write. Null until a write may have stored a value. */
  context: string | null
}

/** The pause after a failed request. It keeps a worker from spinning on a closed port. */
export const FAILURE_PAUSE_MS = 50
/** The values expire this long after the measurement, in case the command is killed before it deletes them. */
const TTL_MARGIN_SECONDS = 3600
const DELETE_TIMEOUT_MS = 15_000

export function keysOfWorkers(prefix: string, { bucket, keys, concurrency }: LoadShape): Key[][] {
  return Array.from({ length: concurrency }, (_, worker) =>
    Array.from({ length: Math.ceil((keys - worker) / concurrency) }, (_, index) => ({
      path: kvPath(bucket, prefix + (index * concurrency + worker)),
      context: null,
    })),
  )
}

export function valueHeaders({ durationMs }: LoadShape): Record<string, string> {
  return {
    'content-type': 'application/octet-stream',
    'quorate-ttl': String(Math.ceil(durationMs / 1000) + TTL_MARGIN_SECONDS),
  }
}

/** Gives up at the first failure, and then returns false. */
export async function deleteKeys(node: NodeClient, keys: readonly Key[]): Promise<boolean> {
  for (const { path, context } of keys) {
    if (context === null) continue
    const options = { headers: { 'quorate-context': context }, timeoutMs: DELETE_TIMEOUT_MS }
    const answer = await node.ask('DELETE', path, options).catch(() => null)
    if (answer === null || answer.status >= 400) return false
  }
  return true
}
