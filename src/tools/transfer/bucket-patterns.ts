// The patterns of `--bucket`, which are those of scopes: `*` stands for any run of characters in a bucket's name.
//
// A bucket's own name may have a `*`, and there is no escape. A command that saves buckets takes all that match, which
// includes the bucket of that name, so that nobody can narrow a backup by creating it. A command that overwrites buckets
// takes only the bucket of that name if there is one.

import { matchesGlob } from '../../server/service/scopes.ts'

export function isPattern(name: string): boolean {
  return name.includes('*')
}

/** Whether any name or pattern matches. If `bucket` is a pattern too, one of them must match all that it matches. */
export function chooses(names: readonly string[], bucket: string): boolean {
  return names.some((name) => matchesGlob(name, bucket))
}

/** Those of the `saved` buckets that one name or pattern chooses for a command that writes them. */
export function bucketsToWrite(name: string, saved: readonly string[]): string[] {
  return saved.includes(name) ? [name] : saved.filter((bucket) => matchesGlob(name, bucket))
}
