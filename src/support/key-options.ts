// The table of the options of the operations on keys, as plain data that the client may import. The server reads them,
// the client and the commands send them, and the OpenAPI document names them, all from these rows.
// `server/http/options.ts` attaches a parser and a description to each row, which the client must not have to load.
//
// A row is named after the property that holds the option's value in a request or an operation, if one does.

/**
 * The operations that take a TTL. `batch` and `transaction` stand for the headers and query of those requests, which
 * their operations inherit.
 */
const EXPIRING = ['put', 'touch', 'increment', 'update', 'batch', 'transaction'] as const
const WRITE = [...EXPIRING, 'delete'] as const
const KEY = [...WRITE, 'get'] as const
const LEASE = ['renew', 'release'] as const
const ALL = [...KEY, ...LEASE, 'list', 'delete-prefix', 'watch', 'changes'] as const

export type OperationName = (typeof ALL)[number]

export interface KeyOption {
  readonly header?: string | undefined
  /** Its name in a query. */
  readonly parameter?: string | undefined
  /** Its name in an operation of a batch, and as a flag of the commands. */
  readonly field?: string | undefined
  readonly operations: readonly OperationName[]
  /**
   * Whether a write must not ignore the option. In its query, a write refuses every name of such an option other than
   * `parameter`. In its headers, it refuses the synonyms (`spelling/synonyms.ts`).
   */
  readonly isCritical?: boolean | undefined
  /** Whether the option needs no code on its way from a request to the coordinator. A field must then have the row's name. */
  readonly isHandedDown?: boolean | undefined
  /**
   * Whether the client sends the option for an operation with a property of this name, and a command for a flag that is
   * named like its field. Any other option is sent by code of its own, or not at all.
   */
  readonly isSent?: boolean | undefined
  /** How the client checks and spells a value. Without a kind, it sends the value as it is. */
  readonly kind?: 'level' | 'flag' | 'ttl' | 'milliseconds' | 'time' | 'quoted' | 'etag' | undefined
  /** Whether the client's calls take an option of this name, and pass it on unchanged. It must be handed down as a header. */
  readonly isCallOption?: boolean | undefined
  /**
   * Whether calls with this option may share a request. By default they may not. `if equal`: only with calls that have
   * the same value. `with the value`: the option is part of what a call writes, and the code that replaces or combines
   * values deals with it.
   */
  readonly sharing?: 'if equal' | 'with the value' | undefined
}

/** The client sends options in this order. */
export const KEY_OPTIONS = {
  context: { header: 'quorate-context', field: 'context', operations: KEY, isCritical: true, isSent: true },
  r: {
    header: 'quorate-r',
    parameter: 'r',
    field: 'r',
    operations: [...KEY, ...LEASE, 'list', 'delete-prefix'],
    isHandedDown: true,
    isSent: true,
    kind: 'level',
    isCallOption: true,
    sharing: 'if equal',
  },
  w: {
    header: 'quorate-w',
    parameter: 'w',
    field: 'w',
    operations: [...KEY, ...LEASE, 'delete-prefix'],
    isHandedDown: true,
    isSent: true,
    kind: 'level',
    isCallOption: true,
    sharing: 'if equal',
  },
  sloppy: {
    header: 'quorate-sloppy',
    parameter: 'sloppy',
    field: 'sloppy',
    operations: [...KEY, ...LEASE, 'list'],
    isHandedDown: true,
    isSent: true,
    kind: 'flag',
    isCallOption: true,
    sharing: 'if equal',
  },
  explain: {
    parameter: 'explain',
    field: 'explain',
    operations: [...KEY, ...LEASE],
    isHandedDown: true,
    isSent: true,
    kind: 'flag',
  },
  expectConflict: {
    header: 'quorate-expect-conflict',
    field: 'expectConflict',
    operations: ALL,
    isCritical: true,
    isHandedDown: true,
    isSent: true,
    sharing: 'if equal',
  },
  timestamp: { header: 'quorate-timestamp', operations: ['put', 'delete', 'update', 'batch'], isHandedDown: true },
  timeoutMs: {
    header: 'quorate-timeout',
    parameter: 'timeout',
    field: 'timeout',
    operations: [...KEY, ...LEASE, 'list', 'delete-prefix', 'changes'],
    isSent: true,
  },
  ttlMs: {
    header: 'quorate-ttl',
    parameter: 'ttl',
    field: 'ttl',
    operations: EXPIRING,
    isCritical: true,
    isSent: true,
    kind: 'ttl',
    sharing: 'with the value',
  },
  expiresAtMs: {
    header: 'quorate-expires',
    field: 'expiresAt',
    operations: EXPIRING,
    isCritical: true,
    isSent: true,
    kind: 'time',
    sharing: 'with the value',
  },
  idempotencyKey: {
    header: 'idempotency-key',
    field: 'idempotencyKey',
    operations: WRITE,
    isCritical: true,
    isSent: true,
    kind: 'quoted',
  },
  retryAgeMs: { header: 'quorate-retry-age', field: 'retryAge', operations: WRITE, isSent: true },
  hedgeGeneration: {
    header: 'quorate-hedge-generation',
    field: 'hedgeGeneration',
    operations: ['put', 'delete', 'touch', 'increment'],
    isSent: true,
  },
  fence: { header: 'quorate-fence', field: 'fence', operations: ['put', 'delete'], isSent: true },
  by: { field: 'by', operations: ['increment'], isSent: true, sharing: 'with the value' },
  combines: { field: 'combines', operations: WRITE, isSent: true },
  ifMatch: { header: 'if-match', field: 'ifMatch', operations: KEY, isCritical: true, isSent: true, kind: 'etag' },
  ifNoneMatch: {
    header: 'if-none-match',
    field: 'ifNoneMatch',
    operations: KEY,
    isCritical: true,
    isSent: true,
    kind: 'etag',
  },
  leaseToken: {
    header: 'quorate-lease-token',
    field: 'leaseToken',
    operations: ['put', 'delete', ...LEASE, 'batch'],
    isCritical: true,
    isSent: true,
  },
  leaseMs: {
    header: 'quorate-lease',
    field: 'lease',
    operations: ['get', 'renew', 'batch'],
    isSent: true,
    kind: 'milliseconds',
  },
  deadlineMs: { header: 'quorate-deadline', operations: [...KEY, 'delete-prefix'] },
  expectCluster: { header: 'expect-cluster', operations: ALL, isCritical: true },
  sibling: { parameter: 'sibling', operations: ['get'] },
  resolve: { header: 'quorate-resolve', parameter: 'resolve', field: 'resolve', operations: ['get', 'watch', 'batch'] },
  relaxesLimits: { parameter: 'relaxLimits', operations: ['put', 'touch', 'increment', 'update', 'batch'] },
  exceedsQuota: {
    header: 'quorate-exceed-quota',
    operations: ['put', 'increment', 'update', 'batch', 'transaction'],
    isSent: true,
  },
  mirrorEpoch: { header: 'quorate-mirror', operations: ['put', 'delete', 'batch'] },
  ifModifiedSince: { header: 'if-modified-since', operations: ['get'] },
  ifUnmodifiedSince: { header: 'if-unmodified-since', operations: ['get'] },
  range: { header: 'range', operations: ['get'] },
  ifRange: { header: 'if-range', operations: ['get'] },
  contentEncoding: { header: 'content-encoding', field: 'contentEncoding', operations: ['put'] },
  meta: { header: 'quorate-meta-*', field: 'meta', operations: ['put', 'batch', 'transaction'] },
  prefer: { header: 'prefer', operations: ['put'] },
  traceparent: { header: 'traceparent', operations: [...KEY, 'list', 'delete-prefix'] },
  tracestate: { header: 'tracestate', operations: [...KEY, 'list', 'delete-prefix'] },
} as const satisfies Record<string, KeyOption>

export type OptionName = keyof typeof KEY_OPTIONS
export type HandedDownName = {
  [Name in OptionName]: (typeof KEY_OPTIONS)[Name] extends { isHandedDown: true } ? Name : never
}[OptionName]

/** Whatever holds options under the names of their rows. */
export type OptionValues = { [Name in OptionName]?: unknown }

export interface OptionRow<Name extends OptionName = OptionName> extends KeyOption {
  readonly name: Name
}

/** All rows have one shape, which keeps their readers monomorphic. */
export const OPTION_ROWS: readonly OptionRow[] = Object.entries<KeyOption>(KEY_OPTIONS).map(([name, option]) => ({
  name: name as OptionName,
  header: option.header,
  parameter: option.parameter,
  field: option.field,
  operations: option.operations,
  isCritical: option.isCritical,
  isHandedDown: option.isHandedDown,
  isSent: option.isSent,
  kind: option.kind,
  isCallOption: option.isCallOption,
  sharing: option.sharing,
}))

export const HANDED_DOWN_ROWS = OPTION_ROWS.filter((row): row is OptionRow<HandedDownName> => row.isHandedDown === true)
export const SENT_ROWS: readonly OptionRow[] = OPTION_ROWS.filter(({ isSent }) => isSent)

/** `givenIn` needs a bit for each of the `SENT_ROWS`, and JavaScript's bitwise operators have this many. */
const SENT_ROWS_MAX = 32
if (SENT_ROWS.length > SENT_ROWS_MAX) throw new RangeError(`at most ${SENT_ROWS_MAX} options of keys may have isSent`)

const BIT_OF = new Map<string, number>(SENT_ROWS.map(({ name }, at) => [name, 1 << at]))
const rowsByBits = new Map<number, readonly OptionRow[]>()

/**
 * Those of the `SENT_ROWS` that have a value, in the order of the table. It goes by the object's properties, because most
 * options are absent, and looking up each row's name would take several times as long.
 */
export function givenIn(options: OptionValues): readonly OptionRow[] {
  let bits = 0
  let name: OptionName
  for (name in options) if (options[name] !== undefined) bits |= BIT_OF.get(name) ?? 0
  let rows = rowsByBits.get(bits)
  if (rows === undefined) rowsByBits.set(bits, (rows = SENT_ROWS.filter((_, at) => bits & (1 << at))))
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
