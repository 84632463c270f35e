// The list of recorded releases, and where their recordings are kept.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PROJECT_ROOT } from './checkout.ts'

const RECORDINGS = join(PROJECT_ROOT, 'test/release/recorded')
/** The file has one full commit hash per line, oldest first. */
const LIST = join(RECORDINGS, 'releases.txt')

export function releases(): string[] {
  return readFileSync(LIST, 'utf8').split(/\s+/).filter(Boolean)
}

export function latestRelease(): string {
  const latest = releases().at(-1)
  if (latest === undefined) throw new Error(`${LIST} names no release; record one with scripts/release/record.ts`)
  return latest
}

export function addRelease(commit: string): void {
  writeFileSync(LIST, `${[...new Set([...releases(), commit])].join('\n')}\n`)
}

export function shortName(commit: string): string {
  return commit.slice(0, 7)
}

export function recordingOf(commit: string): string {
  return join(RECORDINGS, shortName(commit))
}
