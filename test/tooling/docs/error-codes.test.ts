// The HTTP reference lists the closed table of error codes.

import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { PROBLEMS } from '../../../src/server/http/errors/problems.ts'

test('the HTTP reference has every error code under its status, and no other', () => {
  const page = readFileSync(new URL('../../../docs/reference/http.md', import.meta.url), 'utf8')
  const listed = [...page.matchAll(/^\| (\d{3}) \| (.+) \|$/gm)].flatMap(([, status = '', codes = '']) =>
    codes.split(', ').map((code) => `${status} ${code}`),
  )
  const defined = Object.entries(PROBLEMS).map(([code, { status }]) => `${status} \`${code}\``)
  expect(listed.toSorted()).toEqual(defined.toSorted())
})
