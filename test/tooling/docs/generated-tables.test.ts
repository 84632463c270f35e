// The manual's table of alerts agrees with its source.

import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { generatedPages } from '../../../scripts/docs/manual-tables.ts'

const read = (file: string): string => readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8')

test('the generated tables are up to date', () => {
  for (const { path, text } of generatedPages())
    expect(readFileSync(path, 'utf8'), 'run: npx node scripts/docs/manual-tables.ts').toBe(text)
})

test('the runbooks give every alert a link, a meaning and a next step', () => {
  const defined = read('scripts/deploy/monitoring/alerts.yml').match(/(?<=- alert: )\w+/g) ?? []
  const row = /^\| \[`(\w+)`\]\(\S+\) \| (?:page|ticket) \| [^|{\n]+ \| [^|{\n]+ \|$/gm
  const listed = [...read('docs/operations/runbooks.md').matchAll(row)].map(([, alert = '']) => alert)
  expect(defined.length).toBeGreaterThan(20)
  expect(listed.toSorted()).toEqual(defined.toSorted())
})
