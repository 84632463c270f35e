// The HTTP reference lists the closed table of error codes.

import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { PROBLEMS } from '../../../src/server/http/errors/problems.ts'

test('the HTTP reference has every error code with its status and a meaning, and no other', () => {
  const page = readFileSync(new URL('../../../docs/reference/http.md', import.meta.url), 'utf8')
  const listed = [...page.matchAll(/^\| (\d{3}) \| \[?(`[a-z-]+`)\S* \| .+ \|$/gm)].map(
    ([, status = '', code = '']) => `${status} ${code}`,
  )
  const defined = Object.entries(PROBLEMS).map(([code, { status }]) => `${status} \`${code}\``)
  expect(listed.toSorted()).toEqual(defined.toSorted())
})
