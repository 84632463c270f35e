// The lines in which a torture run reports a latency or throughput that it missed or could not judge. The release check
// finds them in a scenario's log, and repeats them in its summary.

import type { Verdict } from './verdict.ts'

const NOTE = /^ {2}((?:MISSED|not judged) in [\w-]+: .*)$/gm

export function latencyNotesOf(scenario: string, { latency }: Verdict): string[] {
  const notes = latency.misses.map((miss) => `  MISSED in ${scenario}: ${miss}`)
  const unlisted = latency.missed - latency.misses.length
  if (unlisted > 0) notes.push(`  MISSED in ${scenario}: ${unlisted} more`)
  return [...notes, ...latency.unjudged.map((what) => `  not judged in ${scenario}: ${what}`)]
}

export function latencyNotesIn(output: string): string[] {
  return [...output.matchAll(NOTE)].map(([, note = '']) => note)
}
