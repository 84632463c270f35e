// The order of keys in an ordered bucket, and how a listing with a delimiter groups them, as S3 does. A *folder* is the
// beginning of a key, up to and including the first delimiter after the listing's prefix. The API calls the folders of a
// page its `prefixes`.
//
// The keys of a folder are adjacent in key order, and a folder sorts among the other names as any of its keys would.

/** Orders text as its UTF-8 bytes. JavaScript's own comparison puts surrogate pairs below U+E000 to U+FFFF. */
export function compareUtf8(a: string, b: string): number {
  for (let at = 0; at < a.length && at < b.length; at++)
    if (a.charCodeAt(at) !== b.charCodeAt(at)) return (a.codePointAt(at) as number) - (b.codePointAt(at) as number)
  return a.length - b.length
}

export interface Grouping {
  readonly prefix?: string | undefined
  /** Undefined or empty if keys are not grouped. */
  readonly delimiter?: string | undefined
}

/** The folder of a key that has the prefix, or null if the key is listed as itself. A folder is its own folder. */
export function folderOf(key: string, { prefix = '', delimiter }: Grouping): string | null {
  if (!delimiter) return null
  const at = key.indexOf(delimiter, prefix.length)
  return at < 0 ? null : key.slice(0, at + delimiter.length)
}

/** Whether a name on a page is a folder, and not a key. */
export function isFolder(name: string, grouping: Grouping): boolean {
  return folderOf(name, grouping) !== null
}

/** Merges the `keys` and `prefixes` of a page in the order of its listing. */
export function namesInOrder(keys: readonly string[], folders: readonly string[], order?: string): readonly string[] {
  if (folders.length === 0) return keys
  return [...keys, ...folders].sort((a, b) => (order === 'desc' ? compareUtf8(b, a) : compareUtf8(a, b)))
}
