// Reads and writes the saved inputs, `test/fuzz/corpus/<target>/<harness>--<description>.bin`. Each file holds only the
// raw input for that harness. New file names include a checksum, so one input does not overwrite another.

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { crc32 } from 'node:zlib'
import type { Failure, Sample } from './engine.ts'

export const CORPUS: string = resolve(import.meta.dirname, '../../test/fuzz/corpus')
const BETWEEN = '--'

export interface KeptSample extends Sample {
  readonly file: string
}

export function corpusOf(target: string, folder: string = CORPUS): KeptSample[] {
  const dir = join(folder, target)
  let names: string[] = []
  try {
    names = readdirSync(dir).sort()
  } catch {
    // This target has no corpus yet.
  }
  return names
    .filter((name) => name.endsWith('.bin'))
    .map((name) => ({ file: name, harness: name.split(BETWEEN)[0] as string, bytes: readFileSync(join(dir, name)) }))
}

/** Saves a failing input and returns the file's path. */
export function keep(target: string, { harness, bytes, signature }: Failure, folder: string = CORPUS): string {
  const dir = join(folder, target)
  mkdirSync(dir, { recursive: true })
  const words = signature.slice(harness.length).replace(/[^a-z0-9]+/gi, '-')
  const what = `found${words.slice(0, 60)}-${crc32(bytes).toString(16).padStart(8, '0')}`
  const file = join(dir, `${harness}${BETWEEN}${what}.bin`)
  writeFileSync(file, bytes)
  return file
}
