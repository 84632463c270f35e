// Maps command names that users know from other stores and tools to the Quorate command that does the same.

type Suggestions = readonly (readonly [typed: string, ...meant: string[]])[]

const CLUSTER: Suggestions = [
  ['ls list info show members nodes peers health', 'cluster status'],
  ['decommission drain', 'cluster leave <member>'],
  ['rm del delete forget kick evict removenode', 'cluster leave <member>', 'cluster remove <member>'],
  ['join add meet', 'start --join <host:peer-port>'],
  ['weight zone update', 'cluster set <member>'],
  ['ring', 'ring'],
  ['repair', 'repair'],
  ['init create start', 'dev', 'start'],
]

const TOP_LEVEL: Suggestions = [
  ['set setex setnx write add insert store update', 'put <bucket> <key> <value>'],
  ['read cat fetch show', 'get <bucket> <key>'],
  ['del rm erase unlink', 'delete <bucket> <key>'],
  ['remove', 'delete <bucket> <key>', 'cluster remove <member>'],
  ['ls list scan', 'keys <bucket>', 'bucket'],
  ['buckets create mb', 'bucket [bucket] [property=value...]'],
  ['status info members member nodes peers health ping stats', 'cluster status'],
  ['leave decommission', 'cluster leave <member>'],
  ['replace', 'cluster replace <member> --with <name>'],
  ['plan', 'cluster plan', 'plan-capacity'],
  ['join', 'start --join <host:peer-port>'],
  ['serve server run up node', 'start', 'dev'],
  ['load', 'import <file> --bucket <bucket>', 'restore <file>'],
  ['dump save snapshot', 'backup <file>', 'export --bucket <bucket>'],
  ['sync heal', 'repair'],
  ['tail follow subscribe changes monitor', 'watch <bucket> [key]'],
  ['replicate', 'mirror --from <url> --to <url> --bucket <bucket>'],
  ['settings', 'config'],
  ['benchmark', 'bench'],
]

/** Returns the command lines, without `quorate`, to suggest for an unknown `word` after the command `parent`. */
export function suggestionsFor(parent: string, word: string): readonly string[] {
  const table = parent === 'cluster' ? CLUSTER : TOP_LEVEL
  const [, ...meant] = table.find(([typed]) => typed.split(' ').includes(word.toLowerCase())) ?? ['']
  return meant
}
