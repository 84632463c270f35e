// Suggests the setting that an unknown flag, variable or field was meant to be.

import { nearest } from './nearest.ts'
import type { SettingName } from './settings.ts'

/** Names from other stores, in lower case and without separators. The nearest spelling would mislead for these. */
const SYNONYMS: readonly (readonly [RegExp, SettingName])[] = [
  [/^(cluster|initial)?(peers?|seeds?|members|nodes)$|^(seed|bootstrap)(nodes?|hosts?|servers)$/, 'join'],
  [/^(cluster|peer|shared)(secret|key)$/, 'secret'],
  [/(token|password)s?(file)?$/, 'authFile'],
  [/^(memorylimit|maxmemory)$/, 'memoryBytesMax'],
]

/** Returns one of `known`, which are the names that the command reads, in any one spelling. */
export function meantName(name: string, known: readonly string[]): string | null {
  const synonym = SYNONYMS.find(([pattern]) => pattern.test(lettersOf(name)))?.[1]
  return known.find((one) => lettersOf(one) === synonym?.toLowerCase()) ?? nearest(name, known)
}

function lettersOf(name: string): string {
  return name.toLowerCase().replace(/[^a-z]/g, '')
}
