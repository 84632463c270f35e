// docs/reference/configuration.md lists every setting with its default, and no other.

import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { parseValue } from '../../../src/support/config/parse-value.ts'
import { SETTINGS } from '../../../src/support/config/settings.ts'
import { runCli } from '../../tools/cli/fake-node.ts'

const page = readFileSync(new URL('../../../docs/reference/configuration.md', import.meta.url), 'utf8')
const rows = [...page.matchAll(/^\| `(--[a-z-]+)` \| (?:`([^`]+)`)?/gm)].map(([, flag, shown]) => ({ flag, shown }))

it('has one row for each setting', () => {
  expect(rows.map(({ flag }) => flag ?? '').toSorted()).toEqual(SETTINGS.map(({ flag }) => flag).toSorted())
})

it('states each fixed default', () => {
  for (const setting of SETTINGS.filter((one) => ['string', 'number', 'boolean'].includes(typeof one.default))) {
    const shown = rows.find(({ flag }) => flag === setting.flag)?.shown
    expect(parseValue(setting, shown), setting.flag).toBe(setting.default)
  }
})

it('shows the error that its example prints', async () => {
  const { stderr } = await runCli(['config', '--log-level', 'loud'], { env: { QUORATE_PROT: '9000' } })
  expect(page).toContain(`$ QUORATE_PROT=9000 quorate start --log-level loud\n${stderr}`)
})
