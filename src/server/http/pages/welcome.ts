// Answers GET / for clients other than browsers, with the commands for a first write and read, and links to go on from.

import type { FastifyInstance } from 'fastify'

/**
 * A Host that is safe to print in a command. Any other could have a special meaning in the shell that runs the command.
 */
const PLAIN_HOST = /^[\w.-]+(?::\d+)?$|^\[[\da-f:]+\](?::\d+)?$/i

export function welcomeRoute(app: FastifyInstance, uses: { readonly tls: boolean; readonly tokens: boolean }): void {
  app.get('/', { config: { permission: 'open' }, schema: { hide: true } }, ({ headers: { host = '' } }, reply) => {
    const origin = `${uses.tls ? 'https' : 'http'}://${PLAIN_HOST.test(host) ? host : '127.0.0.1:7480'}`
    const curl = uses.tokens ? 'curl -H "Authorization: Bearer $QUORATE_TOKEN"' : 'curl'
    const key = `'${origin}/v1/kv/greetings/hello'`
    const lines = [
      'Quorate, a leaderless key-value store. Keys are at /v1/kv/{bucket}/{key}:',
      '',
      `  ${curl} -X PUT -H 'Quorate-Context: latest' -d 'world' ${key}`,
      `  ${curl} ${key}`,
      '',
      `The whole API:       ${origin}/docs, or ${origin}/openapi.json`,
      `The web console:     ${origin}/console`,
      `The cluster's state: ${origin}/v1/cluster`,
    ]
    return reply
      .header('cache-control', 'no-store')
      .header('content-type', 'text/plain; charset=utf-8')
      .header('x-content-type-options', 'nosniff')
      .send(`${lines.join('\n')}\n`)
  })
}
