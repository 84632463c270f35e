// Checks G22: across its pages, an ordered listing strictly ascends or descends in UTF-8 byte order, and stays within its
// range. It does not use the nodes' comparison function.

import type { Found, NotFound } from '../../../dynamo/coordinator/operations.ts'
import { sameDot } from '../../../core/causality/dot.ts'
import type { World } from '../../world.ts'

export interface Range {
  readonly order: 'asc' | 'desc'
  readonly prefix: string
  readonly start?: string | undefined
  readonly end?: string | undefined
}

function compare(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b))
}

export function isInRange(key: string, { prefix, start, end }: Range): boolean {
  return key.startsWith(prefix) && compare(key, start ?? '') >= 0 && (end === undefined || compare(key, end) < 0)
}

export function checkOrder(world: World, bucket: string, range: Range, listed: readonly string[]): void {
  const what = `the listing of ${bucket} with ${JSON.stringify(range)}`
  for (const [at, key] of listed.entries()) {
    const previous = listed[at - 1]
    if (!isInRange(key, range)) world.violations.add('G22', `${what} has ${key}`)
    if (previous !== undefined && compare(key, previous) !== (range.order === 'asc' ? 1 : -1))
      world.violations.add('G22', `${what} has ${key} after ${previous}`)
  }
}

/** Whether two strict reads prove that the key was live all the time between them: both show a version that never expires. */
export function staysLive(before: Found, after: Found | NotFound | null): boolean {
  if (after?.type !== 'found') return false
  return before.versions.some(
    ({ dot, expiresAtMs }) => expiresAtMs === null && after.versions.some((version) => sameDot(version.dot, dot)),
  )
}
