// Records in the archive which keys a run of `undo` is about to write, so that a later run knows their state for its
// work. Otherwise it could not tell an atomic key that is back from one that a later transaction has taken to its earlier
// value, nor the first of several siblings from a client's write.

import { hash } from 'node:crypto'
import { readdir, readFile, rm } from 'node:fs/promises'
import { gunzipSync, gzipSync } from 'node:zlib'
import { EXIT } from '../../command/exit-status.ts'
import { unreadableFile, unwritableFile } from '../../command/file-errors.ts'
import { flagAt, jsonObject, numberAt, parseJson, textAt } from '../../command/json-object.ts'
import { writeOwnedFile } from '../archive/owner.ts'
import { type Archive, uniqueTime } from '../archive/points.ts'
import type { Stretch } from '../archive/stretch.ts'
import { KeySet } from './key-set.ts'

export interface Intent {
  readonly path: string
  readonly keys: KeySet
  /** If so, the run has written all of the keys, or none. */
  readonly isTransaction: boolean
}

const FORMAT = 1

/** The intents of earlier runs for this bucket and these two points. */
export async function readIntents(archive: Archive, stretch: Stretch): Promise<Intent[]> {
  const names = await readdir(archive.path).catch((error: unknown) =>
    Promise.reject(unreadableFile(archive.path, error)),
  )
  const suffix = suffixOf(stretch)
  const intents: Intent[] = []
  for (const path of names.filter((name) => name.endsWith(suffix)).map((name) => archive.pathOf(name))) {
    // A run that could not finish this file has written no key.
    const text = await readFile(path)
      .then((bytes) => gunzipSync(bytes).toString())
      .catch(() => '')
    const fields = jsonObject(parseJson(text))
    if (numberAt(fields, 'quorateUndo') === FORMAT)
      intents.push({
        path,
        keys: new KeySet(textAt(fields, 'keys') ?? ''),
        isTransaction: flagAt(fields, 'isTransaction'),
      })
  }
  return intents
}

/** Must precede the first write of those keys. */
export async function writeIntent(
  archive: Archive,
  stretch: Stretch,
  keys: KeySet,
  isTransaction: boolean,
): Promise<Intent> {
  const name = `undo-${uniqueTime()}${suffixOf(stretch)}`
  const path = archive.pathOf(name)
  const text = JSON.stringify({ quorateUndo: FORMAT, isTransaction, keys: keys.toBase64() })
  try {
    await writeOwnedFile(archive.path, name, gzipSync(text))
  } catch (error) {
    throw unwritableFile(path, error, EXIT.failed)
  }
  return { path, keys, isTransaction }
}

export async function removeIntent({ path }: Intent): Promise<void> {
  await rm(path, { force: true }).catch((error: unknown) => Promise.reject(unwritableFile(path, error, EXIT.failed)))
}

/** Names a stretch by the contents of its points, which decide the index of each key. */
export function idOf({ bucket, earlier, later }: Stretch): string {
  return hash('sha256', JSON.stringify([bucket, earlier.point.files, later.point.files])).slice(0, 32)
}

function suffixOf(stretch: Stretch): string {
  return `-${idOf(stretch)}.intent`
}
