// Starts Swagger UI on the node's own OpenAPI document, in the console's theme.

import { followTheme } from '../shell/theme.ts'
import { condensed, type Operation, withEnumerations } from './condense.ts'

declare const SwaggerUIBundle: (options: object) => unknown

followTheme((isDark) => document.documentElement.classList.toggle('dark-mode', isDark))

interface Document {
  servers: readonly object[]
  components: object
  readonly paths: Readonly<Record<string, Record<string, Operation>>>
}

async function start(): Promise<void> {
  const response = await fetch('openapi.json')
  if (!response.ok) throw new Error(`openapi.json has status ${response.status}`)
  const spec = (await response.json()) as Document
  // Behind a proxy, the API is under the same path prefix as this page.
  spec.servers = [{ url: new URL('.', location.href).href.slice(0, -1) }]
  // The document declares a value as bytes, for code generators. Swagger UI would then offer only to upload a file.
  const value = spec.paths['/v1/kv/{bucket}/{key}']?.['put']?.requestBody
  if (value) value.content = { 'text/plain': { schema: { type: 'string' }, example: 'good day' }, ...value.content }
  for (const methods of Object.values(spec.paths))
    for (const [method, operation] of Object.entries(methods)) methods[method] = condensed(operation)
  spec.components = withEnumerations(spec.components)
  SwaggerUIBundle({
    dom_id: '#reference',
    spec,
    deepLinking: true,
    // The default validator is a service of another origin, and a query must not be able to name another document.
    validatorUrl: null,
    queryConfigEnabled: false,
    defaultModelsExpandDepth: 0,
  })
}

start().catch((error: unknown) =>
  document
    .getElementById('reference')
    ?.append(`The reference could not be loaded (${String(error)}). Reload the page.`),
)
