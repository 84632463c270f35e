// Checks values with a handle's schema, through the interface that validation libraries share
// (https://standardschema.dev). The schema's output is never used: it lacks the fields that the schema does not know,
// so an older program's `update` would erase those of a newer one.

import { invalid, shown } from '../arguments.ts'
import type { Schema, SchemaIssue, SchemaResult } from '../api/types.ts'

/** A check that an asynchronous schema has not finished. Undefined if the value has already passed. */
export type PendingCheck = Promise<unknown> | undefined

export function schemaOf<T>(schema: Schema<T> | undefined): Schema<T> | undefined {
  if (schema === undefined || typeof schema?.['~standard']?.validate === 'function') return schema
  throw invalid(`schema must be a Standard Schema, such as one of zod or valibot (got ${shown(schema)})`)
}

/**
 * Throws or rejects with the error that `refusal` makes, if the schema throws or finds an issue that `counts`. The
 * check of a write is synchronous if the schema is, so that the write can still share a request.
 */
export function validate(
  schema: Schema<unknown>,
  value: unknown,
  refusal: (cause: unknown) => Error,
  counts: (issue: SchemaIssue) => boolean = () => true,
): PendingCheck {
  const fail = (cause: unknown): never => {
    throw refusal(cause)
  }
  const judge = ({ issues }: SchemaResult): undefined => {
    const issue = issues?.find(counts)
    if (issue === undefined) return
    const path = pathOf(issue).join('.')
    const message = `the schema refuses ${path === '' ? 'it' : shown(path)}: ${shown(issue.message)}`
    fail(Object.assign(new TypeError(message), { issues }))
  }
  let result: SchemaResult | PromiseLike<SchemaResult>
  try {
    result = schema['~standard'].validate(value)
  } catch (error) {
    return fail(error)
  }
  return 'then' in result ? handled(Promise.resolve(result).then(judge, fail)) : judge(result)
}

/** Joins checks into one, which fails with the first that does. */
export function allChecks(checks: readonly PendingCheck[]): PendingCheck {
  const pending = checks.filter((check) => check !== undefined)
  return pending.length === 0 ? undefined : handled(Promise.all(pending))
}

/**
 * Returns a test of whether an issue concerns the fields or elements in `part`. Other issues, such as a missing field,
 * depend on the rest of the map or set, which a change does not know.
 */
export function concerning(part: object): (issue: SchemaIssue) => boolean {
  return (issue) => {
    const [name] = pathOf(issue)
    // zod reports unknown fields in `keys`, without a path.
    return name === undefined ? 'keys' in issue : Object.hasOwn(part, name)
  }
}

function pathOf({ path = [] }: SchemaIssue): string[] {
  return Array.from(path, (step) => String(typeof step === 'object' ? step.key : step))
}

/** A check may fail before its call awaits it, or after the call has failed for another reason. */
function handled(check: Promise<unknown>): Promise<unknown> {
  check.catch(() => {})
  return check
}
