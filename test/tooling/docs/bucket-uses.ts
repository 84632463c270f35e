// Finds the buckets that the commands and the code of a page use, and the modes in which each use works.

export interface BucketUse {
  readonly bucket: string
  readonly modes: readonly string[]
}

/** A use that creates a missing bucket in the default mode, but also works in one that its page has created. */
const DEFAULT = 'default'
type Need = readonly string[] | typeof DEFAULT

interface Rule {
  /** Has the group `bucket`, and may have `rest` for the settings or options that decide the mode. */
  readonly pattern: string
  readonly needOf: (rest: string) => Need | null
}

/** A name in capitals or braces is a placeholder, and does not match. */
const BUCKET = String.raw`(?<bucket>[a-z][a-z\d-]*)(?![\w-])`
const QUOTED_BUCKET = `['"]${BUCKET}['"]`
/** The rest of a command, which ends with its line, its code span or a comment. */
const REST = '(?<rest>[^\\n`#]*)'
const COMMAND = String.raw`\bquorate (?:-- )?`
const PUT = String.raw`\bPUT\b[^\n\x60]*`
const TYPE_ARGUMENT = String.raw`(?:<[^()\n]*>)?`

const MODE_OF_PRESET: Readonly<Record<string, string>> = { sessions: 'siblings', locks: 'atomic', cache: 'cache' }
const MODE_OF_HANDLE: Readonly<Record<string, string>> = {
  siblings: 'siblings',
  lww: 'lww',
  atomic: 'atomic',
  cache: 'cache',
  counters: 'counter',
  sets: 'set',
  maps: 'map',
}

/** Reads settings in JSON, in JavaScript or from a command line. A cache counts as a mode of its own. */
function needOfSettings(settings: string): Need {
  const valueOf = (name: string): string | undefined => new RegExp(`\\b${name}["':= ]+(\\w+)`).exec(settings)?.[1]
  if (valueOf('eviction') === 'true') return ['cache']
  const mode = valueOf('conflict') ?? valueOf('mode') ?? MODE_OF_PRESET[valueOf('preset') ?? '']
  return mode === undefined ? DEFAULT : [mode]
}

function needOfUpdate(changes: string): Need {
  if (/--add\b|"add"/.test(changes)) return ['set']
  return /--set\b|"set"/.test(changes) ? ['map'] : ['set', 'map']
}

const RULES: readonly Rule[] = [
  { pattern: `${PUT}/buckets/${BUCKET}${REST}`, needOf: needOfSettings },
  {
    pattern: `${COMMAND}bucket ${BUCKET}${REST}`,
    // Without a setting, the command only shows, clears or deletes the bucket.
    needOf: (rest) => (/=|--preset/.test(rest) ? needOfSettings(rest) : null),
  },
  { pattern: String.raw`\bcreateBucket\(\s*${QUOTED_BUCKET}(?<rest>[^)]*)`, needOf: needOfSettings },
  { pattern: String.raw`\bbucket: ${QUOTED_BUCKET},\s*settings: (?<rest>[^}]*)`, needOf: needOfSettings },
  ...Object.entries(MODE_OF_HANDLE).map(([method, mode]) => ({
    pattern: String.raw`\.${method}${TYPE_ARGUMENT}\(\s*${QUOTED_BUCKET}`,
    needOf: () => [mode],
  })),

  { pattern: `${PUT}/kv/${BUCKET}/`, needOf: () => DEFAULT },
  { pattern: `${COMMAND}put ${BUCKET}`, needOf: () => DEFAULT },
  { pattern: `${COMMAND}import .*--bucket ${BUCKET}`, needOf: () => DEFAULT },
  { pattern: `"op": "put", "bucket": ${QUOTED_BUCKET}`, needOf: () => DEFAULT },
  { pattern: String.raw`\.bucket${TYPE_ARGUMENT}\(\s*${QUOTED_BUCKET}`, needOf: () => DEFAULT },

  { pattern: `${COMMAND}incr ${BUCKET}`, needOf: () => ['counter', 'atomic'] },
  { pattern: String.raw`/kv/${BUCKET}/\S+/increment`, needOf: () => ['counter', 'atomic'] },
  { pattern: `${COMMAND}update ${BUCKET}${REST}`, needOf: needOfUpdate },
  { pattern: String.raw`/kv/${BUCKET}/\S+/update${REST}`, needOf: needOfUpdate },
  { pattern: `${COMMAND}lock ${BUCKET}`, needOf: () => ['atomic'] },
  { pattern: `/v1/transactions/${BUCKET}`, needOf: () => ['atomic'] },
]

export function bucketUsesOf(page: string): BucketUse[] {
  const text = page.replaceAll('\\\n', ' ')
  const found = RULES.flatMap(({ pattern, needOf }) =>
    [...text.matchAll(new RegExp(pattern, 'g'))].map(({ groups = {} }) => ({
      bucket: groups['bucket'] ?? '',
      need: needOf(groups['rest'] ?? ''),
    })),
  )
  const withMode = new Set(found.filter(({ need }) => Array.isArray(need)).map(({ bucket }) => bucket))
  return found.flatMap(({ bucket, need }) => {
    if (need === null) return []
    if (need !== DEFAULT) return [{ bucket, modes: need }]
    return withMode.has(bucket) ? [] : [{ bucket, modes: ['siblings'] }]
  })
}
