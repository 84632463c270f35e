// Where each module is, and which module may import which. Whatever is not listed is forbidden.

/**
 * The parts of `src` from top to bottom, each with its modules. A module is a folder or a file in the folder of its part.
 * A part without a list is itself one module.
 */
export const PARTS: Readonly<Record<string, readonly string[] | null>> = {
  main: null,
  tools: ['cli', 'testing', 'transfer', 'command', 'capacity'],
  simulator: null,
  clients: ['client', 'adapters', 'console'],
  server: ['http', 'resp', 'service', 'node', 'io'],
  extensions: ['snapshots', 'atomic', 'data-types', 'cache', 'watch', 'key-commands', 'models'],
  dynamo: ['coordinator', 'repair', 'cluster', 'replica', 'storage', 'link'],
  support: [
    'protocol',
    'ports',
    'schemas',
    'config',
    'telemetry',
    'message-pack',
    'export-record',
    'duration',
    'date-time',
    'key-options',
    'prefix-scope',
    'narrowed-context',
    'binary-keys',
    'backoff',
    'loop-slice',
    'silence',
    'semaphore',
    'tenant-shares',
    'sliced-writes',
    'shell-word',
    'escape-text',
    'spelling',
  ],
  core: null,
  errors: null,
  owned: null,
}

/**
 * The part of the module `simulator` that no command reaches, and that therefore does not ship. It follows the same rules
 * as the rest, so that its seeds are deterministic too.
 */
export const UNSHIPPED_SIMULATOR = 'scripts/simulator/'

/**
 * An extension keeps its pure half, with its value formats and messages, in a folder `model`. These folders together are the module `models`,
 * so that a front end can use a format without the engine behind it.
 */
export const MODEL_FOLDER: RegExp = /^src\/extensions\/[^/]+\/model\//

export interface AllowedImports {
  /** Modules whose values and types may be imported. */
  readonly values: readonly string[]
  /** Modules from which only `import type` is allowed. */
  readonly types?: readonly string[]
  /** Single files of other modules that may be imported. */
  readonly files?: readonly string[]
  /** npm packages that may be imported; any when absent. */
  readonly packages?: readonly string[]
  /** Whether `node:` modules may be imported; true when absent. */
  readonly nodeModules?: boolean
}

/** Importable from everywhere. */
export const OPEN_TO_ALL: readonly string[] = [
  'errors',
  'owned',
  'backoff',
  'shell-word',
  'escape-text',
  'spelling',
  'tenant-shares',
]

/** The one file that may compute the name of an import, because the user names the module. */
export const LOADS_USER_CODE = 'src/tools/cli/merge-simulation.ts'

/** Folders whose subfolders import each other in one direction only, also by way of the files beside them. */
export const LAYERED_FOLDERS: readonly string[] = [
  'src/clients/client/',
  'src/dynamo/cluster/',
  'src/dynamo/coordinator/',
  'src/dynamo/storage/',
  'src/server/http/',
]

/** Tests import scripts. Only these scripts import from `test`, because they run its suites, properties or fixtures. */
export const SCRIPTS_THAT_RUN_TESTS: readonly string[] = [
  'scripts/ci/',
  'scripts/mutants/',
  'scripts/fuzz/harnesses/directory-harness.ts',
]

const BUCKET_SETTINGS = 'src/core/membership/bucket-settings.ts'
const KEY_ORDER = 'src/core/key-order.ts'
const LOWER = ['protocol', 'loop-slice', 'ports', 'core']
const BELOW_EXTENSIONS = ['models', 'coordinator', ...LOWER]
const ENGINE = [
  'storage',
  'replica',
  'coordinator',
  'atomic',
  'snapshots',
  'data-types',
  'cache',
  'watch',
  'key-commands',
  'models',
  'cluster',
  'repair',
  'link',
  'telemetry',
  ...LOWER,
]

export const MODULES: Readonly<Record<string, AllowedImports>> = {
  errors: { values: [], packages: [], nodeModules: false },
  owned: { values: [], packages: [], nodeModules: false },
  'message-pack': { values: [], packages: ['msgpackr'], nodeModules: false },
  'export-record': { values: ['core'], packages: [] },
  duration: { values: [], packages: [], nodeModules: false },
  'date-time': { values: [], packages: [], nodeModules: false },
  'key-options': { values: [], packages: [], nodeModules: false },
  'binary-keys': { values: [], packages: [] },
  'narrowed-context': { values: [], packages: [] },
  'prefix-scope': { values: ['binary-keys'], packages: [], nodeModules: false },
  backoff: { values: [], packages: [], nodeModules: false },
  'loop-slice': { values: ['ports'], packages: [], nodeModules: false },
  silence: { values: [], packages: [], nodeModules: false },
  'tenant-shares': { values: [], packages: [], nodeModules: false },
  semaphore: { values: [], types: ['ports'], packages: [], nodeModules: false },
  'sliced-writes': { values: [], packages: [] },
  'shell-word': { values: [], packages: [], nodeModules: false },
  'escape-text': { values: [], packages: [], nodeModules: false },
  spelling: { values: [], packages: [], nodeModules: false },
  main: { values: ['cli'], packages: [], nodeModules: false },
  core: { values: [], packages: ['xxhash-wasm'], nodeModules: false },
  models: { values: ['protocol', 'core'], types: ['coordinator'], packages: [], nodeModules: false },
  capacity: { values: ['models', 'core'], packages: [], nodeModules: false },
  ports: { values: [], packages: [], nodeModules: false },
  schemas: { values: [], packages: ['typebox'], nodeModules: false },
  protocol: { values: ['core', 'message-pack'], types: ['schemas'] },
  config: { values: ['duration'] },
  telemetry: { values: [], types: ['schemas'] },
  link: { values: ['silence', ...LOWER], types: ['telemetry'] },
  storage: { values: ['loop-slice', 'ports', 'core'], types: ['telemetry'] },
  replica: { values: ['storage', 'export-record', ...LOWER] },
  cluster: { values: ['link', 'storage', ...LOWER], types: ['telemetry'] },
  coordinator: { values: ['replica', 'link', 'semaphore', ...LOWER], types: ['export-record'] },
  'key-commands': { values: ['models', ...LOWER] },
  atomic: { values: ['key-commands', ...BELOW_EXTENSIONS], types: ['replica', 'storage'] },
  snapshots: {
    values: ['atomic', 'replica', 'storage', 'export-record', ...BELOW_EXTENSIONS],
    types: ['telemetry'],
  },
  'data-types': { values: BELOW_EXTENSIONS, types: ['replica'] },
  cache: { values: ['key-commands', 'key-options', ...BELOW_EXTENSIONS], types: ['link'] },
  watch: { values: ['replica', 'storage', 'semaphore', ...BELOW_EXTENSIONS] },
  repair: { values: ['replica', 'storage', 'link', 'export-record', ...LOWER] },
  node: { values: [...ENGINE, 'prefix-scope'], types: ['schemas'] },
  service: {
    values: ['models', 'protocol', 'core', 'prefix-scope', 'narrowed-context', 'export-record', 'key-options'],
    types: ['node', 'coordinator', 'telemetry'],
    packages: [],
    nodeModules: false,
  },
  http: {
    values: [
      'service',
      'node',
      'config',
      'telemetry',
      'schemas',
      'models',
      'protocol',
      'core',
      'message-pack',
      'duration',
      'date-time',
      'key-options',
      'export-record',
      'semaphore',
      'sliced-writes',
    ],
    types: ['coordinator'],
  },
  resp: {
    values: ['service', 'models', 'core', 'message-pack', 'binary-keys', 'semaphore', 'sliced-writes'],
    types: ['node', 'key-commands', 'coordinator', 'telemetry', 'schemas'],
    packages: ['msgpackr', 'wasmoon-lua5.1'],
  },
  io: { values: ['ports', 'semaphore'] },
  adapters: { values: ['client'], packages: ['express-session'] },
  testing: { values: ['cli', 'client'], packages: [] },
  client: {
    values: ['message-pack', 'duration', 'key-options', 'prefix-scope', 'narrowed-context', 'silence'],
    files: [BUCKET_SETTINGS, KEY_ORDER],
    packages: ['msgpackr', 'xxhash-wasm'],
  },
  console: {
    values: ['key-options'],
    types: ['schemas', 'client'],
    files: [BUCKET_SETTINGS, KEY_ORDER, 'src/core/membership/setting-texts.ts', 'src/support/config/units.ts'],
    packages: ['preact', 'uplot', 'structured-headers'],
    nodeModules: false,
  },
  simulator: {
    values: ['client', 'service', 'node', 'replica', 'storage', 'link', 'telemetry', ...BELOW_EXTENSIONS],
    types: ['atomic', 'key-commands'],
  },
  command: { values: ['client', 'io'], types: ['schemas', 'http'], packages: ['undici'] },
  transfer: {
    values: [
      'command',
      'client',
      'resp',
      'service',
      'io',
      'config',
      'models',
      'core',
      'export-record',
      'prefix-scope',
      'binary-keys',
      'date-time',
    ],
    types: ['schemas'],
    packages: ['csv-parse', '@exodus/bytes'],
  },
  cli: {
    values: [
      'transfer',
      'command',
      'client',
      'node',
      'http',
      'resp',
      'service',
      'io',
      'config',
      'telemetry',
      'capacity',
      'simulator',
      'core',
      'date-time',
      'duration',
      'key-options',
    ],
    types: ['schemas'],
  },
}
