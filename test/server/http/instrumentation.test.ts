// Instrumentation such as `@fastify/otel` names a span after its function, or else after its plugin. Fastify names an
// anonymous plugin by its source code.

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { FastifyInstance } from 'fastify'
import { expect, onTestFinished, test } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { startNode } from './in-memory-node.ts'

test('every plugin and every hook of a route has a name', async () => {
  const node = await startNode({}, onTestFinished)
  const plugins = new Set<string>()
  const instrument = (message: unknown): void => {
    const { fastify } = message as { fastify: FastifyInstance }
    fastify.addHook('onRoute', function () {
      plugins.add(this.pluginName)
    })
  }
  subscribe('fastify.initialization', instrument)
  onTestFinished(() => void unsubscribe('fastify.initialization', instrument))
  await using app = await buildHttpApp({ node, logger: null })
  expect(plugins).toContain('keys')
  for (const name of plugins) expect(name).toMatch(/^\w+$/)
  const routes = app.printRoutes({ includeHooks: true })
  expect(routes).toContain('admitRequest()')
  expect(routes).not.toContain('anonymous()')
})
