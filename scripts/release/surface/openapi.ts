// Turns an OpenAPI document into facts. References and unions are flattened, so the document's layout may change
// freely.

import type { Facts } from './facts.ts'

type Json = Readonly<Record<string, unknown>>

const METHODS = new Set(['get', 'head', 'put', 'post', 'patch', 'delete'])
const SCHEMA_DEPTH_MAX = 12

const object = (value: unknown): Json => (typeof value === 'object' && value !== null ? (value as Json) : {})
const list = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : value === undefined ? [] : [value])

export function addOpenApi(facts: Facts, document: unknown): void {
  const add = (fact: string): void => facts.add('openapi', fact)

  const resolved = (value: unknown): Json => {
    const { $ref } = object(value)
    if (typeof $ref !== 'string') return object(value)
    const steps = $ref.split('/').slice(1)
    return resolved(steps.reduce((at, step) => object(at)[step], document))
  }

  /** Optional request fields must stay optional, and required response fields must stay required. */
  const addSchema = (subject: string, value: unknown, side: 'request' | 'response', depth = 0): void => {
    if (depth > SCHEMA_DEPTH_MAX) return
    const schema = resolved(value)
    for (const type of list(schema['type'])) add(`${subject}: ${String(type)}`)
    for (const member of [...list(schema['enum']), ...list(schema['const'])]) add(`${subject} = ${String(member)}`)
    for (const branch of ['anyOf', 'oneOf', 'allOf'].flatMap((name) => list(schema[name])))
      addSchema(subject, branch, side, depth + 1)
    if (schema['items']) addSchema(`${subject}[]`, schema['items'], side, depth + 1)
    for (const [name, property] of Object.entries(object(schema['properties']))) {
      const isRequired = list(schema['required']).includes(name)
      if (isRequired === (side === 'response')) add(`${subject}.${name} is ${isRequired ? 'required' : 'optional'}`)
      addSchema(`${subject}.${name}`, property, side, depth + 1)
    }
  }

  const addContent = (subject: string, holder: Json, side: 'request' | 'response'): void => {
    for (const [type, media] of Object.entries(object(holder['content']))) {
      // How opaque bytes are described matters to code generators, not to programs that already run.
      if (!type.includes('json')) continue
      add(`${subject} ${type}`)
      // All operations share one problem schema.
      addSchema(type === 'application/problem+json' ? 'problem $' : `${subject} $`, object(media)['schema'], side)
    }
  }

  for (const [path, item] of Object.entries(object(object(document)['paths']))) {
    for (const [method, value] of Object.entries(object(item))) {
      if (!METHODS.has(method)) continue
      const route = `${method.toUpperCase()} ${path}`
      const operation = object(value)
      add(route)
      if (typeof operation['operationId'] === 'string') add(`${route} operationId ${operation['operationId']}`)
      for (const parameter of [...list(object(item)['parameters']), ...list(operation['parameters'])].map(resolved)) {
        const name = String(parameter['name'])
        const subject = `${route} ${String(parameter['in'])} ${parameter['in'] === 'header' ? name.toLowerCase() : name}`
        add(subject)
        if (parameter['required'] !== true) add(`${subject} is optional`)
      }
      addContent(`${route} body`, resolved(operation['requestBody']), 'request')
      for (const [status, described] of Object.entries(object(operation['responses']))) {
        const response = resolved(described)
        add(`${route} ${status}`)
        for (const name of Object.keys(object(response['headers'])))
          add(`${route} ${status} header ${name.toLowerCase()}`)
        if (method !== 'head') addContent(`${route} ${status}`, response, 'response')
      }
    }
  }
}
