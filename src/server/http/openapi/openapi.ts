// Builds the OpenAPI document from the routes' schemas. The generator is a fastify plugin that must be registered
// before the routes, and most nodes are never asked for the document. So the routes are only recorded at the start, and
// the first request declares them again on an application that never listens.

import type { FastifyInstance, RouteOptions } from 'fastify'
import type { TSchema } from 'typebox'
import { addBodyExamples } from './body-examples.ts'
import type { Operation } from './docs.ts'
import { introduction } from './introduction.ts'
import { addRareCases } from './rare-cases.ts'
import { withParameterTypes } from '../parameters.ts'
import { validatingFastify } from '../requests/validation.ts'

const SECURITY_SCHEMES: Readonly<Record<string, { type: 'http'; scheme: string; description: string }>> = {
  token: {
    type: 'http',
    scheme: 'bearer',
    description:
      'A token from `quorate token create`. Only a node that runs with `--auth-file` requires one. Each operation names the scope that it needs in `x-permission`: `read` or `write` on its bucket, `monitor`, `admin`, `authenticated` for any valid token, or `open` for none. `write` includes `read`, and `admin` includes every scope.',
  },
}

type SchemasByName = Readonly<Record<string, TSchema>>

/** Call before the first route is added. The returned function resolves with the document as one line of JSON. */
export function openApiDocument(app: FastifyInstance, version: string, named: SchemasByName): () => Promise<Buffer> {
  const routes: RouteOptions[] = []
  app.addHook('onRoute', (route) => void routes.push(route))
  let document: Promise<Buffer> | null = null
  return () => (document ??= describe(routes, version, named))
}

async function describe(routes: readonly RouteOptions[], version: string, named: SchemasByName): Promise<Buffer> {
  const { default: swagger } = await import('@fastify/swagger')
  // The recorded routes include those for HEAD.
  const app = validatingFastify({ exposeHeadRoutes: false })
  await app.register(swagger, {
    openapi: {
      openapi: '3.1.0',
      info: {
        title: 'Quorate',
        version,
        description: introduction(),
        license: { name: 'MIT', identifier: 'MIT' },
      },
      servers: [{ url: '/', description: 'The node that serves this document. Every node serves the whole API.' }],
      components: { securitySchemes: SECURITY_SCHEMES },
      // Each route states its own requirement.
      security: [],
    },
    transformObject: (document) => {
      if ('swaggerObject' in document) return document.swaggerObject
      const items = Object.values(document.openapiObject.paths ?? {}) as readonly Record<string, Operation>[]
      const operations = items.flatMap((item) => Object.values(item))
      addBodyExamples(operations)
      addRareCases(operations)
      putPathParametersFirst(operations)
      return document.openapiObject
    },
    refResolver: { buildLocalReference: ({ $id }) => $id as string },
  })
  const withReferences = referencing(named)
  for (const [$id, schema] of Object.entries(named)) app.addSchema({ $id, ...withReferences(schema) })
  for (const { method, url, schema = {}, config = {}, handler } of routes)
    app.route({ method, url, schema: withReferences(withParameterTypes(schema)), config, handler })
  await app.ready()
  return Buffer.from(`${JSON.stringify(app.swagger())}\n`)
}

/**
 * Returns a function that copies a schema, with a reference in place of each named schema below its root. The routes
 * themselves keep whole schemas, because their validators and error messages follow no references. Schemas are compared
 * by content, because TypeBox copies one to make it optional.
 */
function referencing(named: SchemasByName): <Schema extends object>(schema: Schema) => Schema {
  const nameOf = new Map(Object.entries(named).map(([name, schema]) => [JSON.stringify(schema), name]))
  const refer = (key: string, part: unknown): unknown => {
    const name = key !== '' && typeof part === 'object' ? nameOf.get(JSON.stringify(part)) : undefined
    return name === undefined ? part : { $ref: `${name}#` }
  }
  return (schema) => JSON.parse(JSON.stringify(schema, refer)) as typeof schema
}

/** The other parameters keep their order, because some generated clients take their arguments in that order. */
function putPathParametersFirst(operations: readonly Operation[]): void {
  for (const { parameters } of operations) parameters?.sort((a, b) => Number(b.in === 'path') - Number(a.in === 'path'))
}
