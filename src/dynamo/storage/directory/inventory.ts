// Lists the files of a data directory, and works out which storage owns them. It reads only headers, and changes nothing.

import type { ReadableDisk } from '../../../support/ports/disk.ts'
import {
  checkpointName,
  type FileHeader,
  HEADER_BYTES,
  headerFault,
  type HeaderRead,
  MANIFEST,
  MARKER,
  numberOf,
  plainNameOf,
  readHeader,
  segmentName,
  type StorageKeys,
} from '../format/file-header.ts'
import { isMarker } from './quarantine.ts'

export interface StoredFile extends HeaderRead {
  readonly kind: 'segment' | 'checkpoint'
  readonly name: string
  /** The file's number, from its header or, if that is corrupt, from its name. */
  readonly number: number
}

export type CorruptionListener = (file: string, offset: number, bytes: number, what: string) => void

export interface Inventory {
  /** Every file with a name that a node writes. Other files are never touched. */
  readonly names: readonly string[]
  /** Null if the manifest is missing, corrupt, or from another storage. */
  readonly manifest: FileHeader | null
  /** Null if no intact header identifies a storage. */
  readonly keys: StorageKeys | null
  readonly files: readonly StoredFile[]
  /** The names of files that an earlier recovery marked as corrupt. */
  readonly marked: ReadonlySet<string>
}

export async function takeInventory(disk: ReadableDisk, corruption: CorruptionListener): Promise<Inventory> {
  const names = (await disk.list()).filter((name) => plainNameOf(name) !== null)
  const manifestRead = names.includes(MANIFEST) ? await readHeader(disk, 'manifest', MANIFEST) : null
  const manifest = manifestRead?.header ?? null
  if (manifestRead && !manifest) corruption(MANIFEST, 0, HEADER_BYTES, headerFault(manifestRead))
  const files: StoredFile[] = []
  for (const name of names) {
    for (const kind of ['segment', 'checkpoint'] as const) {
      const number = numberOf(kind, name)
      if (number !== null) files.push(await inspect(disk, kind, name, number))
    }
  }
  const keys = ownerOf(manifest, files)
  const isForeignManifest = manifest !== null && keys !== null && isForeign(manifest, keys)
  if (isForeignManifest) corruption(MANIFEST, 0, HEADER_BYTES, `belongs to storage ${manifest.identity}`)
  const marked = new Set(names.filter(isMarker).map((name) => name.slice(MARKER.length)))
  return { names, manifest: isForeignManifest ? null : manifest, keys, files, marked }
}

async function inspect(
  disk: ReadableDisk,
  kind: StoredFile['kind'],
  name: string,
  number: number,
): Promise<StoredFile> {
  const read = await readHeader(disk, kind, name)
  return { ...read, kind, name, number: read.header?.number ?? number }
}

interface Votes {
  readonly keys: StorageKeys
  files: number
  hasManifest: boolean
  segments: number
  bytes: number
}

/**
 * Picks the storage that most files belong to, since a few stray files are likelier than many. Ties go to the
 * manifest's storage, then to the one with more segments (every storage has at least one), then to the one with more
 * bytes. Files of any other storage count as corruption.
 */
function ownerOf(manifest: FileHeader | null, files: readonly StoredFile[]): StorageKeys | null {
  const all = new Map<string, Votes>()
  const votesOf = ({ identity, salt }: StorageKeys): Votes => {
    const name = `${identity} ${salt}`
    const votes = all.get(name) ?? { keys: { identity, salt }, files: 0, hasManifest: false, segments: 0, bytes: 0 }
    all.set(name, votes)
    votes.files++
    return votes
  }
  if (manifest) votesOf(manifest).hasManifest = true
  for (const { header, kind, bytes } of files) {
    if (!header) continue
    const votes = votesOf(header)
    votes.bytes += bytes
    if (kind === 'segment') votes.segments++
  }
  const [first] = [...all.values()].sort(
    (a, b) =>
      b.files - a.files ||
      Number(b.hasManifest) - Number(a.hasManifest) ||
      b.segments - a.segments ||
      b.bytes - a.bytes,
  )
  return first?.keys ?? null
}

/**
 * Reports foreign and misnamed files. Foreign files are dropped; misnamed ones keep the position that their header
 * gives.
 */
export function ownOnly(files: readonly StoredFile[], keys: StorageKeys, corruption: CorruptionListener): StoredFile[] {
  const seen = new Set<number>()
  return files.filter((file) => {
    if (file.header === null) return true
    const own = !isForeign(file.header, keys)
    const name = file.header.kind === 'segment' ? segmentName(file.number) : checkpointName(file.number)
    if (!own) corruption(file.name, 0, file.bytes, `belongs to storage ${file.header.identity}`)
    else if (file.name !== name) corruption(file.name, 0, file.bytes, `is a copy of ${name}, or was renamed`)
    const isStrayCopy = seen.has(file.number) && file.name !== name
    seen.add(file.number)
    return own && !isStrayCopy
  })
}

/** Whether the file belongs to another storage. A file with a corrupt header does not count as foreign. */
export function isForeign(header: FileHeader | null, keys: StorageKeys): boolean {
  return header !== null && (header.identity !== keys.identity || header.salt !== keys.salt)
}

/** The number and first batch of each of this storage's segments whose name matches its header, in order. */
export function placesOf(
  files: readonly StoredFile[],
  keys: StorageKeys,
): { readonly number: number; readonly batch: number }[] {
  return files
    .filter(({ kind, name, number }) => kind === 'segment' && name === segmentName(number))
    .flatMap(({ number, header }) => (header && !isForeign(header, keys) ? [{ number, batch: header.batch }] : []))
    .sort((a, b) => a.number - b.number)
}

/** The highest number in use, in headers or in file names. The two differ for a misnamed file. */
export function highestOf(files: readonly StoredFile[], kind: StoredFile['kind']): number {
  const ofKind = files.filter((file) => file.kind === kind)
  return Math.max(0, ...ofKind.flatMap(({ number, name }) => [number, numberOf(kind, name) ?? 0]))
}
