// Lists the files of a data directory, works out which storage owns them, and removes or quarantines files. Only
// headers are read.
// Invariant: a file that any recovery has found corrupt is never removed, only renamed.

import type { Disk } from '../../support/ports/disk.ts'
import {
  checkpointName,
  type FileHeader,
  HEADER_BYTES,
  MANIFEST,
  MARKER,
  numberOf,
  QUARANTINE,
  readHeader,
  segmentName,
  type StorageKeys,
  TEMPORARY,
} from './file-header.ts'
import { readManifest } from './manifest.ts'

export interface StoredFile {
  readonly kind: 'segment' | 'checkpoint'
  readonly name: string
  readonly header: FileHeader | null
  /** From the header or, if that is corrupt, from the file name. */
  readonly number: number
  readonly bytes: number
}

export type CorruptionListener = (file: string, offset: number, bytes: number, what: string) => void

export interface Inventory {
  /** Null if the manifest is missing, corrupt, or from another storage. */
  readonly manifest: FileHeader | null
  /** Null if no intact header identifies a storage. */
  readonly keys: StorageKeys | null
  readonly files: readonly StoredFile[]
  /** The names of files that an earlier recovery marked as corrupt. */
  readonly marked: ReadonlySet<string>
}

export async function takeInventory(disk: Disk, corruption: CorruptionListener): Promise<Inventory> {
  const names = await removeLeftovers(disk, await disk.list())
  const manifest = names.includes(MANIFEST) ? await readManifest(disk) : null
  const files: StoredFile[] = []
  for (const name of names) {
    for (const kind of ['segment', 'checkpoint'] as const) {
      const number = numberOf(kind, name)
      if (number !== null) files.push(await inspect(disk, kind, name, number))
    }
  }
  const keys = ownerOf(manifest, files)
  const isForeignManifest = manifest !== null && keys !== null && isForeign(manifest, keys)
  // A foreign manifest is not quarantined. It is overwritten when the next segment is created.
  if (isForeignManifest) corruption(MANIFEST, 0, HEADER_BYTES, `belongs to storage ${manifest.identity}`)
  const marked = new Set(names.filter(isMarker).map((name) => name.slice(MARKER.length)))
  return { manifest: isForeignManifest ? null : manifest, keys, files, marked }
}

async function removeLeftovers(disk: Disk, names: readonly string[]): Promise<string[]> {
  for (const name of names) if (name.endsWith(TEMPORARY)) await disk.remove(name)
  return names.filter((name) => !name.endsWith(TEMPORARY))
}

async function inspect(disk: Disk, kind: StoredFile['kind'], name: string, number: number): Promise<StoredFile> {
  const { header, bytes } = await readHeader(disk, kind, name)
  return { kind, name, header, number: header?.number ?? number, bytes }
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

/** A file with a corrupt header does not count as foreign. */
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

/**
 * Durably creates a corruption marker for each of these files that exists. After a crash, a later recovery may find
 * such a file already superseded by new checkpoints, or attribute the corruption to another file. Only the marker then
 * keeps it from being removed.
 */
export async function markCorrupted(disk: Disk, names: Iterable<string>): Promise<void> {
  const there = new Set(await disk.list())
  for (const name of names) {
    const marker = MARKER + name
    if (!there.has(name) || there.has(marker) || !isMarker(marker)) continue
    const file = await disk.open(marker, 'create')
    await file.close()
    there.add(marker)
  }
  await disk.syncDirectory()
}

/**
 * Removes files in the given order, quarantining the corrupt ones instead. If `corrupted` is not empty, it then removes
 * all markers.
 */
export async function removeOrQuarantine(
  disk: Disk,
  names: readonly string[],
  corrupted: ReadonlySet<string>,
): Promise<void> {
  const there = new Set(await disk.list())
  for (const name of names) {
    if (!there.has(name)) continue
    if (!corrupted.has(name)) await disk.remove(name)
    else await disk.rename(name, freeName(`${QUARANTINE}${name}`, there))
  }
  if (names.length > 0) await disk.syncDirectory()
  if (corrupted.size === 0) return
  // Markers go only after that sync. Without it, a power loss could undo a rename and still keep the removal of its
  // marker.
  for (const name of there) if (isMarker(name)) await disk.remove(name)
  await disk.syncDirectory()
}

function isMarker(name: string): boolean {
  const marked = name.startsWith(MARKER) ? name.slice(MARKER.length) : ''
  return numberOf('segment', marked) !== null || numberOf('checkpoint', marked) !== null
}

/** Appends a counter if needed, so that an earlier quarantined file is not overwritten. */
function freeName(wanted: string, taken: Set<string>): string {
  let name = wanted
  for (let i = 2; taken.has(name); i++) name = `${wanted}.${i}`
  taken.add(name)
  return name
}
