// Goes over all rows of the table of bucket settings, so that no interface can forget one.

import { readFileSync } from 'node:fs'
import type { FastifyInstance } from 'fastify'
import { expect, onTestFinished, test } from 'vitest'
import { canonicalSettings, unappliedSettings } from '../../../src/clients/client/buckets/settings.ts'
import { FEATURE_LEVEL, LEVEL_OF } from '../../../src/core/feature-levels.ts'
import { decodeBucketTable, encodeBucketTable } from '../../../src/core/membership/bucket-entries.ts'
import { type Setting, SETTING_NAMES, SETTINGS } from '../../../src/core/membership/bucket-settings.ts'
import { SETTING_TEXTS } from '../../../src/core/membership/setting-texts.ts'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { parseProperty, PROPERTY_CHOICES } from '../../../src/tools/cli/arguments/bucket-properties.ts'
import { startNode } from './in-memory-node.ts'

/** A value other than the default, and how a user types it. */
function sampleOf({ type, default: usual }: Setting): { value: unknown; typed: string } {
  if (type.kind === 'size') return { value: 2 ** 20, typed: '1MiB' }
  if (type.unitMs !== undefined) return { value: 60_000 / type.unitMs, typed: '1m' }
  if (type.kind === 'flag') return { value: !usual, typed: String(!usual) }
  const value = type.words?.find((word) => word !== usual) ?? type.range?.maximum
  return { value, typed: String(value) }
}

async function serve() {
  const node = await startNode()
  const app = await buildHttpApp({ node, logger: null })
  onTestFinished(() => app.close())
  return { node, app }
}

const put = (app: FastifyInstance, bucket: string, payload: object) =>
  app.inject({ method: 'PUT', url: `/v1/buckets/${bucket}`, payload })

test('every setting is set over HTTP with its unit, is stored, and is in the OpenAPI document', async () => {
  const { node, app } = await serve()
  const document = (await app.inject('/openapi.json')).json<unknown>()
  for (const name of SETTING_NAMES) {
    const setting = SETTINGS[name]
    const { value, typed } = sampleOf(setting)
    const sent = ['size', 'duration'].includes(setting.type.kind) ? typed : value
    const answer = await put(app, name, { ...(setting.group === 'cache' && { preset: 'cache' }), [name]: sent })
    expect(answer.json()).toMatchObject({ [name]: value })

    const table = new Map([[name, { settings: node.getBucket(name).settings, generation: 0, revision: 1 }]])
    expect(decodeBucketTable(encodeBucketTable(table))).toEqual(table)
    for (const schema of ['BucketSettings', 'BucketUpdate'])
      expect(document).toHaveProperty(['components', 'schemas', schema, 'properties', name])
    if (setting.type.accepts(null))
      expect((await put(app, name, { [name]: 'none' })).json<Record<string, unknown>>()[name] ?? null, name).toBeNull()
  }
})

test.for(SETTING_NAMES)('the command, the client, the console and the manual know the setting %s', (name) => {
  const { value, typed } = sampleOf(SETTINGS[name])
  expect(parseProperty(name, typed)).toBe(value)
  for (const word of SETTINGS[name].type.words ?? []) expect(PROPERTY_CHOICES).toContain(`${name}=${word}`)

  const wanted = canonicalSettings({ [name.toUpperCase()]: typed })
  expect(unappliedSettings(wanted, { [name]: value })).toEqual([])
  expect(unappliedSettings(wanted, {})).toHaveLength(1)

  // The console offers these two together, as the mode.
  expect(SETTING_TEXTS[name].field === undefined).toBe(name === 'conflict' || name === 'eviction')
  const manual = readFileSync(new URL('../../../docs/reference/http.md', import.meta.url), 'utf8')
  expect(manual).toMatch(new RegExp(`^\\|[^|]*\`${name}\``, 'm'))
})

test('a setting with a feature level is refused until every member has that level', async () => {
  const { app } = await serve()
  onTestFinished(() => void Reflect.deleteProperty(LEVEL_OF, 'ordered'))
  Reflect.set(LEVEL_OF, 'ordered', FEATURE_LEVEL + 1)
  const refusal = await put(app, 'b', { ordered: true })
  expect(refusal.statusCode).toBe(400)
  expect(refusal.body).toContain('ordered cannot be set while a member runs an earlier release')
  expect((await put(app, 'b', { r: 1 })).statusCode).toBe(200)
  Reflect.set(LEVEL_OF, 'ordered', FEATURE_LEVEL)
  expect((await put(app, 'b', { ordered: true })).statusCode).toBe(200)
})
