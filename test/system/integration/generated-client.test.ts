// Generates types from the OpenAPI document with openapi-typescript, and compiles a program and the guide's example
// against them. The generator needs TypeScript 5, so it has an installation of its own in `.ci/openapi-client`.

import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { startNode } from '../../server/http/in-memory-node.ts'

const ROOT = resolve(import.meta.dirname, '../../..')
const TOOLS = join(ROOT, '.ci/openapi-client/node_modules')
const PAGE = readFileSync(join(ROOT, 'docs/guides/other-languages.md'), 'utf8')
/** The block is marked `mts`, because the manual's `ts` blocks must compile without generated types. */
const EXAMPLE = /^```mts\n(.*?)^```/ms.exec(PAGE)?.[1]

/** Continues the example. */
const PROGRAM = `
import type { components } from './quorate.js'
type Schemas = components['schemas']

const value: string | undefined = data
if (error !== undefined && !('code' in error)) {
  const [{ text, expires, meta }] = error.siblings
  const parts: (string | undefined)[] = [text, expires, meta.owner]
  const header = { 'quorate-context': error.context ?? 'latest', 'quorate-expires': expires }
  await api.PUT('/v1/kv/{bucket}/{key}', { params: { ...params, header }, body: text, bodySerializer: (body) => body })
}
// @ts-expect-error No problem has this code.
if (error !== undefined && 'code' in error && error.code === 'not-there') console.log(error.detail)

const path = { bucket: 'wishes' }
const listing = await api.GET('/v1/kv/{bucket}', { params: { path, query: { values: true, limit: 10 } } })
if (listing.error) throw new Error(listing.error.detail)
const keys: string[] = listing.data.keys
const listed: Schemas['Sibling'][] | undefined = listing.data.items?.[0].siblings
// @ts-expect-error The last page has no cursor.
const cursor: string = listing.data.cursor

const feed = await api.POST('/v1/changes/{bucket}', { params: { path }, body: { cursor: 'now', wait: '30s' } })
if (feed.error) throw new Error(feed.error.detail)
const next: string = feed.data.cursor
const changed: (string | undefined)[] = feed.data.changes.map((one) => ('deleted' in one ? one.key : one.siblings[0].text))
`

test('a generated client compiles under --strict for reads, siblings, listings and feeds', async ({ skip }) => {
  if (!existsSync(TOOLS)) skip('openapi-typescript is not installed; run npm ci --prefix .ci/openapi-client')
  const app = await buildHttpApp({ node: await startNode(), logger: null })
  onTestFinished(() => app.close())
  const project = mkdtempSync(join(tmpdir(), 'quorate-generated-'))
  onTestFinished(() => rmSync(project, { recursive: true }))
  symlinkSync(TOOLS, join(project, 'node_modules'), 'junction')
  writeFileSync(join(project, 'openapi.json'), (await app.inject('/openapi.json')).body)
  writeFileSync(join(project, 'program.mts'), EXAMPLE + PROGRAM)
  for (const command of [
    [join(TOOLS, 'openapi-typescript/bin/cli.js'), 'openapi.json', '-o', 'quorate.d.ts'],
    [join(ROOT, 'node_modules/typescript/bin/tsc'), '--strict', '--noEmit', '--module', 'nodenext', 'program.mts'],
  ]) {
    const { status, stdout, stderr } = spawnSync(process.execPath, command, { cwd: project, encoding: 'utf8' })
    expect(status, stdout + stderr).toBe(0)
  }
})
