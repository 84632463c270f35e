// Rewrites an operation of the OpenAPI document for reading. The document is complete, for code generators: it has an
// option both as a header and as a query parameter, and a schema and headers for every error. Swagger UI would show all
// of that, over a dozen screens. Here the usual parameters keep their fields, and the rest is folded into tables.

interface Schema {
  readonly type?: string
  readonly enum?: readonly unknown[]
  readonly const?: unknown
  readonly anyOf?: readonly Schema[]
  readonly description?: string
}

interface Described {
  readonly description?: string
  readonly schema?: Schema
}

interface Parameter extends Described {
  readonly name: string
  readonly in: string
}

interface Response {
  readonly description: string
  readonly headers?: Readonly<Record<string, Described>>
  readonly content?: object | undefined
}

export interface Operation {
  readonly description?: string
  readonly parameters?: readonly Parameter[]
  readonly requestBody?: { content: object }
  readonly responses: Readonly<Record<string, Response>>
}

/** These follow the path's parameters. */
const FIRST = ['prefix', 'by', 'quorate-r', 'quorate-w', 'quorate-context', 'quorate-ttl']
/** Programs send these, and people seldom do. */
const FOLDED =
  /^(?:trace(?:parent|state)|expect-cluster|x-idempotency-key|relaxLimits|lines|content-encoding|if-(?:range|\w+-since)|quorate-(?:deadline|expires|retry-age|hedge-generation|fence|mirror|exceed-quota|expect-conflict|meta-\*))$/

export function condensed(complete: Operation): Operation {
  const operation = withEnumerations(complete)
  const parameters = withoutQueryAliases(operation.parameters ?? []).sort((a, b) => rankOf(a) - rankOf(b))
  const rare = parameters.filter(({ name }) => FOLDED.test(name))
  const rows = rare.map((one): Row => [`\`${one.name}\` (${one.in})`, textOf(one)])
  return {
    ...operation,
    description: (operation.description ?? '') + foldedTable('More options', 'Name', rows),
    parameters: parameters.filter((one) => !rare.includes(one)).map(withOneType),
    responses: condensedResponses(Object.entries(operation.responses)),
  }
}

/** Makes one enumeration of the words in each union, which would read `string | string | string`. */
export function withEnumerations<Part extends object>(part: Part): Part {
  return JSON.parse(JSON.stringify(part), withWordsJoined) as Part
}

function withWordsJoined(_name: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || !('anyOf' in value)) return value
  const { anyOf = [], ...rest } = value as Schema
  const words = anyOf.filter((one) => one.type === 'string' && (one.enum ?? one.const) !== undefined)
  if (words.length < 2) return value
  const joined = { type: 'string', enum: words.flatMap((one) => one.enum ?? [one.const]) }
  const others = anyOf.filter((one) => !words.includes(one))
  return others.length === 0 ? { ...rest, ...joined } : { ...rest, anyOf: [...others, joined] }
}

function rankOf({ name, in: place }: Parameter): number {
  if (place === 'path') return -1
  return FIRST.includes(name) ? FIRST.indexOf(name) : FIRST.length
}

/** Drops each query parameter that stands for a header, and names it in that header's description. */
function withoutQueryAliases(parameters: readonly Parameter[]): Parameter[] {
  const hasAlias = (header: Parameter, query: Parameter): boolean =>
    query.in === 'query' && header.name === `quorate-${query.name}`
  return parameters.flatMap((one) => {
    if (parameters.some((header) => hasAlias(header, one))) return []
    const alias = parameters.find((query) => hasAlias(one, query))
    return alias === undefined ? one : { ...one, description: `Also \`?${alias.name}=\`. ${textOf(one)}` }
  })
}

/** Swagger UI garbles the name of a union. A parameter is text anyway, and its description lists the valid values. */
function withOneType(parameter: Parameter): Parameter {
  return parameter.schema?.anyOf === undefined ? parameter : { ...parameter, schema: { type: 'string' } }
}

/** All errors have one schema, so they become the default response. */
function condensedResponses(all: readonly (readonly [string, Response])[]): Record<string, Response> {
  const responses: Record<string, Response> = {}
  const errors = all.filter(([status]) => Number(status) >= 400)
  for (const [status, response] of all) if (Number(status) < 400) responses[status] = withFoldedHeaders(response)
  const codes = errors.map(([status, { description }]): Row => [status, description])
  responses['default'] = withFoldedHeaders({
    description: `An error, as problem details.${foldedTable('Statuses and codes', 'Status', codes)}`,
    headers: Object.fromEntries(errors.flatMap(([, { headers = {} }]) => Object.entries(headers))),
    content: errors[0]?.[1].content,
  })
  return responses
}

function withFoldedHeaders({ description, headers = {}, ...rest }: Response): Response {
  const rows = Object.entries(headers).map(([name, header]): Row => [`\`${name}\``, textOf(header)])
  return { ...rest, description: description + foldedTable('Headers', 'Name', rows) }
}

function textOf({ description, schema }: Described): string {
  return description ?? schema?.description ?? ''
}

type Row = readonly [name: string, meaning: string]

/** Markdown, which is empty without rows. */
function foldedTable(title: string, firstColumn: string, rows: readonly Row[]): string {
  if (rows.length === 0) return ''
  const lines = rows.map(([name, meaning]) => `| ${name} | ${meaning.replaceAll('|', '\\|')} |`)
  const table = [`| ${firstColumn} | Meaning |`, '|---|---|', ...lines].join('\n')
  return `\n\n<div><details><summary>${title}</summary>\n\n${table}\n\n</details></div>`
}
