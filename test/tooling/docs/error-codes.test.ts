// The introduction of `/docs` lists the closed table of error codes, and the HTTP reference the common ones.

import { readFileSync } from 'node:fs'
import { afterAll, expect, test } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { PROBLEMS } from '../../../src/server/http/errors/problems.ts'
import { startNode } from '../../server/http/in-memory-node.ts'

const app = await buildHttpApp({ node: await startNode({}, afterAll), logger: null })
afterAll(async () => await app.close())

const DEFINED = Object.entries(PROBLEMS).map(([code, { status }]) => `${status} ${code}`)

/** Returns the status and the code of each table row that also has a meaning. */
function codesIn(markdown: string): string[] {
  const rows = markdown.matchAll(/^\| (\d{3}) \| `([a-z-]+)` \| .+ \|$/gm)
  return [...rows].map(([, status = '', code = '']) => `${status} ${code}`)
}

test('the API reference has every error code with its status and a meaning, and no other', async () => {
  const { info } = (await app.inject('/openapi.json')).json<{ info: { description: string } }>()
  expect(codesIn(info.description).toSorted()).toEqual(DEFINED.toSorted())
})

test('the common codes in the manual exist and have their status', () => {
  const listed = codesIn(readFileSync(new URL('../../../docs/reference/http.md', import.meta.url), 'utf8'))
  expect(listed).toContain('503 quorum-not-met')
  expect(DEFINED).toEqual(expect.arrayContaining(listed))
})
