// The options of the operations on keys, as plain data that the client may import. The server reads them, the client and
// the commands send them, and the OpenAPI document names them, all from these rows. `server/http/options.ts` adds each
// option's limits and description, and the options that only a server knows.
//
// A row is named after the property that holds the option's value in a request or an operation.

/**
 * The operations that take a TTL. `batch` and `transaction` stand for the headers and query of those requests, which
 * their operations inherit.
 */
export const EXPIRING = ['put', 'touch', 'increment', 'update', 'batch', 'transaction'] as const
const WRITE = [...EXPIRING, 'delete'] as const
export const KEY = [...WRITE, 'get'] as const
const LEASE = ['renew', 'release'] as const

export type OperationName = (typeof KEY | typeof LEASE)[number] | 'list' | 'delete-prefix' | 'watch' | 'changes'

export interface KeyOption {
  readonly header?: string | undefined
  /** Its name in a query. */
  readonly parameter?: string | undefined
  /** Its name in an operation of a batch, and as a flag of the commands. */
  readonly field?: string | undefined
  readonly operations: readonly OperationName[]
  /** How the client checks and spells a value. Without a kind, it sends the value as it is. */
  readonly kind?: 'level' | 'flag' | 'ttl' | 'milliseconds' | 'time' | 'quoted' | 'etag' | undefined
  /** Whether the client's calls take an option of this name, and pass it on unchanged. It then needs a header. */
  readonly isCallOption?: boolean | undefined
  /**
   * Whether calls with this option may share a request. By default they may not. `if equal`: only with calls that have
   * the same value. `with the value`: the option is part of what a call writes, and the code that replaces or combines
   * values deals with it.
   */
  readonly sharing?: 'if equal' | 'with the value' | undefined
}

/** The options that need no code on their way from a request to the coordinator. Their fields have the rows' names. */
const HANDED_DOWN = {
  r: {
    header: 'quorate-r',
    parameter: 'r',
    field: 'r',
    operations: [...KEY, ...LEASE, 'list', 'delete-prefix'],
    kind: 'level',
    isCallOption: true,
    sharing: 'if equal',
  },
  w: {
    header: 'quorate-w',
    parameter: 'w',
    field: 'w',
    operations: [...KEY, ...LEASE, 'delete-prefix'],
    kind: 'level',
    isCallOption: true,
    sharing: 'if equal',
  },
  sloppy: {
    header: 'quorate-sloppy',
    parameter: 'sloppy',
    field: 'sloppy',
    operations: [...KEY, ...LEASE, 'list'],
    kind: 'flag',
    isCallOption: true,
    sharing: 'if equal',
  },
  explain: { parameter: 'explain', field: 'explain', operations: [...KEY, ...LEASE], kind: 'flag' },
  expectConflict: {
    header: 'quorate-expect-conflict',
    field: 'expectConflict',
    operations: [...KEY, ...LEASE, 'list', 'delete-prefix', 'watch', 'changes'],
    sharing: 'if equal',
  },
} as const satisfies Record<string, KeyOption>

/** The client sends options in this order. */
export const KEY_OPTIONS = {
  context: { header: 'quorate-context', field: 'context', operations: KEY },
  ...HANDED_DOWN,
  timeoutMs: {
    header: 'quorate-timeout',
    parameter: 'timeout',
    field: 'timeout',
    operations: [...KEY, ...LEASE, 'list', 'delete-prefix', 'changes'],
  },
  ttlMs: {
    header: 'quorate-ttl',
    parameter: 'ttl',
    field: 'ttl',
    operations: EXPIRING,
    kind: 'ttl',
    sharing: 'with the value',
  },
  expiresAtMs: {
    header: 'quorate-expires',
    field: 'expiresAt',
    operations: EXPIRING,
    kind: 'time',
    sharing: 'with the value',
  },
  idempotencyKey: { header: 'idempotency-key', field: 'idempotencyKey', operations: WRITE, kind: 'quoted' },
  retryAgeMs: { header: 'quorate-retry-age', field: 'retryAge', operations: WRITE },
  hedgeGeneration: {
    header: 'quorate-hedge-generation',
    field: 'hedgeGeneration',
    operations: ['put', 'delete', 'touch', 'increment'],
  },
  fence: { header: 'quorate-fence', field: 'fence', operations: ['put', 'delete'] },
  by: { field: 'by', operations: ['increment'], sharing: 'with the value' },
  combines: { field: 'combines', operations: WRITE },
  ifMatch: { header: 'if-match', field: 'ifMatch', operations: KEY, kind: 'etag' },
  ifNoneMatch: { header: 'if-none-match', field: 'ifNoneMatch', operations: KEY, kind: 'etag' },
  leaseToken: { header: 'quorate-lease-token', field: 'leaseToken', operations: ['put', 'delete', ...LEASE, 'batch'] },
  leaseMs: { header: 'quorate-lease', field: 'lease', operations: ['get', 'renew', 'batch'], kind: 'milliseconds' },
} as const satisfies Record<string, KeyOption>

export type OptionName = keyof typeof KEY_OPTIONS
export type HandedDownName = keyof typeof HANDED_DOWN

/** Whatever holds options under the names of their rows. */
export type OptionValues = { [Name in OptionName]?: unknown }

export interface OptionRow<Name extends OptionName = OptionName> extends KeyOption {
  readonly name: Name
}

/** All rows have one shape, which keeps their readers monomorphic. */
export const OPTION_ROWS: readonly OptionRow[] = Object.entries<KeyOption>(KEY_OPTIONS).map(([name, option]) => {
  const { header, parameter, field, operations, kind, isCallOption, sharing } = option
  return { name: name as OptionName, header, parameter, field, operations, kind, isCallOption, sharing }
})

export const HANDED_DOWN_ROWS = OPTION_ROWS.filter((row): row is OptionRow<HandedDownName> => row.name in HANDED_DOWN)

const BIT_OF = new Map<string, number>(OPTION_ROWS.map(({ name }, at) => [name, 1 << at]))
const rowsByBits = new Map<number, readonly OptionRow[]>()

/**
 * The rows of the options that have a value, in the order of the table. It goes by the object's properties, because most
 * options are absent, and looking up each row's name would take several times as long. The table has at most 32 rows.
 */
export function givenIn(options: OptionValues): readonly OptionRow[] {
  let bits = 0
  let name: OptionName
  for (name in options) if (options[name] !== undefined) bits |= BIT_OF.get(name) ?? 0
  let rows = rowsByBits.get(bits)
  if (rows === undefined) rowsByBits.set(bits, (rows = OPTION_ROWS.filter((_, at) => bits & (1 << at))))
  return rows
}

/** Calls may share a request only if they have the same key. Null if an option among `rows` forbids all sharing. */
export function sharingKeyOf(options: OptionValues, rows: readonly OptionRow[] = givenIn(options)): string | null {
  let key = ''
  for (const { name, sharing } of rows) {
    if (sharing === 'with the value' || options[name] === undefined) continue
    if (sharing === undefined) return null
    key += ` ${name}=${JSON.stringify(options[name])}`
  }
  return key
}
