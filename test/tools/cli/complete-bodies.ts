// Completes the JSON of a fake node from the API's schemas, so that a test states only the fields that matter to it.

import { BucketsJson, ChangesJson, PageJson } from '../../../src/server/http/openapi/schemas.ts'
import { CompactionJson } from '../../../src/support/schemas/compaction.ts'
import * as status from '../../../src/support/schemas/status.ts'

interface Schema {
  readonly type?: string
  readonly const?: unknown
  readonly anyOf?: readonly Schema[]
  readonly items?: Schema
  readonly required?: readonly string[]
  readonly properties?: Readonly<Record<string, Schema>>
}

const SCHEMAS: readonly (readonly [request: RegExp, schema: Schema])[] = [
  [/^GET \/v1\/cluster$/, status.ClusterJson],
  [/ \/v1\/cluster\//, status.MemberPlanJson],
  [/ \/v1\/transfers$/, status.TransfersJson],
  [/ \/v1\/overview$/, status.OverviewJson],
  [/ \/v1\/ring$/, status.RingJson],
  [/ \/v1\/ring\//, status.PlacementJson],
  [/ \/v1\/hints$/, status.HintsJson],
  [/^GET \/v1\/repair$/, status.RepairJson],
  [/^POST \/v1\/repair$/, status.RepairDoneJson],
  [/ \/v1\/repair\/compact$/, CompactionJson],
  [/ \/v1\/buckets$/, BucketsJson],
  [/^GET \/v1\/kv\/[^/]+$/, PageJson],
  [/ \/v1\/changes\//, ChangesJson],
]

const EMPTY: Readonly<Record<string, unknown>> = { string: '', number: 0, integer: 0, boolean: false, null: null }

export function completeBody(method: string, url: string, body: object): object {
  const schema = SCHEMAS.find(([request]) => request.test(`${method} ${url.split('?')[0]}`))?.[1]
  return schema === undefined ? body : (complete(schema, body) as object)
}

/** Gives each required field that is missing its emptiest value. */
function complete(schema: Schema, value: unknown): unknown {
  const { type = '', anyOf, items, properties, required = [] } = schema
  if (value === null) return null
  if (anyOf) {
    if (value === undefined && anyOf.some((one) => one.type === 'null')) return null
    return complete(anyOf[0]!, value)
  }
  if (items) return ((value ?? []) as unknown[]).map((item) => complete(items, item))
  if (!properties) return value ?? schema.const ?? (type === 'object' ? {} : EMPTY[type])
  const fields: Record<string, unknown> = { ...(value as object) }
  for (const [name, field] of Object.entries(properties))
    if (fields[name] !== undefined || required.includes(name)) fields[name] = complete(field, fields[name])
  return fields
}
