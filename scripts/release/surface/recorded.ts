// The recorded facts of the releases. Each fact stands once, in the recording of the first release that showed it. So a
// release's surface is what it and all earlier ones have brought.

import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { recordingOf, releases } from '../releases.ts'
import type { Area } from './facts.ts'

export function factsBroughtBy(commit: string, area: Area): string[] {
  const file = fileOf(commit, area)
  if (!existsSync(file)) return []
  const lines = readFileSync(file, 'utf8').split(/\r?\n/)
  return lines.filter((line) => line !== '')
}

/** Adds the facts that a listed release has shown. A fact that a later release has moves here, and none is dropped. */
export function addFacts(commit: string, area: Area, shown: readonly string[]): void {
  let earlier = new Set<string>()
  for (const release of releases()) {
    const facts = new Set([...factsBroughtBy(release.commit, area), ...(release.commit === commit ? shown : [])])
    const brought = [...facts.difference(earlier)].sort()
    const file = fileOf(release.commit, area)
    if (brought.length > 0) writeFileSync(file, `${brought.join('\n')}\n`)
    else rmSync(file, { force: true })
    earlier = earlier.union(facts)
  }
}

function fileOf(commit: string, area: Area): string {
  return join(recordingOf(commit), `${area}.txt`)
}
