// The recorded facts of the latest release, in one file for each area.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { RECORDINGS } from '../releases.ts'
import type { Area } from './facts.ts'

export function recordedFacts(area: Area): string[] {
  return readFileSync(fileOf(area), 'utf8').trimEnd().split(/\r?\n/)
}

export function replaceFacts(area: Area, facts: readonly string[]): void {
  writeFileSync(fileOf(area), `${facts.join('\n')}\n`)
}

function fileOf(area: Area): string {
  return join(RECORDINGS, 'surface', `${area}.txt`)
}
