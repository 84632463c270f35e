// The list of recorded releases, and where their recordings are kept.

import { appendFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { PROJECT_ROOT } from './checkout.ts'

export const RECORDINGS: string = join(PROJECT_ROOT, 'test/system/release/recorded')
/**
 * Each line has a version, its full commit hash and its feature level, oldest first. A release's own manifest may name
 * another version.
 */
const LIST = join(RECORDINGS, 'releases.txt')

export interface Release {
  readonly version: string
  readonly commit: string
  readonly featureLevel: number
}

export function releases(): Release[] {
  const lines = readFileSync(LIST, 'utf8').trim().split(/\r?\n/)
  return lines.map((line) => {
    const [version = '', commit = '', level] = line.split(' ')
    return { version, commit, featureLevel: Number(level) }
  })
}

/** The release of this version, by default the latest. */
export function releaseOf(version?: string): Release {
  const found = releases().findLast((release) => version === undefined || release.version === version)
  const known = releases().map((release) => release.version)
  if (found === undefined) throw new Error(`release ${version} is not recorded; choose from: ${known.join(', ')}`)
  return found
}

export function addRelease({ version, commit, featureLevel }: Release): void {
  const isListed = releases().some((release) => release.commit === commit)
  if (!isListed) appendFileSync(LIST, `${version} ${commit} ${featureLevel}\n`)
}

export function recordingOf(commit: string): string {
  return join(RECORDINGS, commit.slice(0, 7))
}
