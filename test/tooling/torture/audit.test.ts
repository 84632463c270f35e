import { expect, test } from 'vitest'
import { Audit } from '../../../scripts/torture/audit.ts'

test('a write that was not applied may be visible only once it is being retried', () => {
  const audit = new Audit()
  const write = audit.begin('key', 'put', new Set())
  audit.end(write, 'not-applied', false)
  expect(audit.judge('key', [write.id], new Set())).toHaveLength(1)
  audit.attempt(write)
  expect(audit.judge('key', [write.id], new Set())).toEqual([])
})
