// Reads and writes the saved inputs, `test/system/fuzz/corpus/<target>/<harness>--<description>.bin`. Each file holds only the
// raw input for that harness. New file names include a checksum, so one input does not overwrite another.

import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { crc32 } from 'node:zlib'
import type { Failure, Sample } from './engine.ts'

const CORPUS = resolve(import.meta.dirname, '../../test/system/fuzz/corpus')
const BETWEEN = '--'

export interface KeptSample extends Sample {
  readonly file: string
}

export function corpusOf(target: string): KeptSample[] {
  const dir = join(CORPUS, target)
  return (existsSync(dir) ? readdirSync(dir).sort() : [])
    .filter((name) => name.endsWith('.bin'))
    .map((name) => ({ file: name, harness: name.split(BETWEEN)[0] as string, bytes: readFileSync(join(dir, name)) }))
}

/** Saves a failing input and returns the file's path. */
export function keep(target: string, { harness, bytes, signature }: Failure): string {
  const dir = join(CORPUS, target)
  mkdirSync(dir, { recursive: true })
  const words = signature.slice(harness.length).replace(/[^a-z0-9]+/gi, '-')
  const what = `found${words.slice(0, 60)}-${crc32(bytes).toString(16).padStart(8, '0')}`
  const file = join(dir, `${harness}${BETWEEN}${what}.bin`)
  writeFileSync(file, bytes)
  return file
}
