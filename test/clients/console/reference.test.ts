// The API reference shows each operation briefly, and leaves out no name that the OpenAPI document has.

import { afterAll, expect, test } from 'vitest'
import { condensed, type Operation, withEnumerations } from '../../../src/clients/console/reference/condense.ts'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { startNode } from '../../server/http/in-memory-node.ts'

const app = await buildHttpApp({ node: await startNode({}, afterAll), logger: null })
afterAll(async () => await app.close())
const { paths, components } = (await app.inject('/openapi.json')).json<{
  paths: Record<string, Record<string, Operation>>
  components: { schemas: { BucketUpdate: object } }
}>()
const operations = Object.values(paths).flatMap((methods) => Object.values(methods))

test('a write begins with its key and its quorums, and has one response for all errors', () => {
  const { parameters = [], responses } = condensed(paths['/v1/kv/{bucket}/{key}']!['put']!)
  expect(parameters.slice(0, 4).map(({ name }) => name)).toEqual(['bucket', 'key', 'quorate-r', 'quorate-w'])
  expect(Object.keys(responses)).toEqual(['200', '201', '204', 'default'])
})

test('every operation has few fields, each of one type', () => {
  for (const { parameters = [] } of operations.map(condensed)) {
    expect(parameters.length).toBeLessThanOrEqual(16)
    for (const { name, schema } of parameters) expect(schema?.type, name).toBeTypeOf('string')
  }
})

test('a choice of words is one enumeration', () => {
  const body = JSON.stringify(withEnumerations(components).schemas.BucketUpdate)
  expect(body).toContain('"enum":["one","quorum","all"]')
  const { parameters = [] } = condensed(paths['/v1/kv/{bucket}']!['get']!)
  expect(parameters.find(({ name }) => name === 'order')?.schema).toEqual({ type: 'string', enum: ['asc', 'desc'] })
})

test('every parameter, response and header is still on the page', () => {
  for (const operation of operations) {
    const page = JSON.stringify(condensed(operation))
    for (const { name } of operation.parameters ?? [])
      expect(
        [`"${name}"`, `\`${name}\``, `?${name}=`].some((form) => page.includes(form)),
        name,
      ).toBe(true)
    // The default response only repeats the 300.
    const { default: _repeated, ...responses } = operation.responses
    for (const [status, { description, headers = {} }] of Object.entries(responses))
      for (const text of [status, description, ...Object.keys(headers)])
        expect(page).toContain(JSON.stringify(text).slice(1, -1))
  }
})
