// Starts Swagger UI on the node's own OpenAPI document, in the console's theme.

import { isDark, storedTheme } from '../shell/theme.ts'

declare const SwaggerUIBundle: (options: object) => unknown

document.documentElement.classList.toggle('dark-mode', isDark(storedTheme()))

SwaggerUIBundle({
  dom_id: '#reference',
  url: 'openapi.json',
  deepLinking: true,
  // The default validator is a service of another origin, and a query must not be able to name another document.
  validatorUrl: null,
  queryConfigEnabled: false,
  defaultModelsExpandDepth: 0,
})
