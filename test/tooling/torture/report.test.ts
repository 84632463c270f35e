import { expect, test } from 'vitest'
import { tableOf } from '../../../scripts/torture/report.ts'
import { Verdict } from '../../../scripts/torture/verdict.ts'

test('the table shows only the first line of the error that aborted a scenario', () => {
  const abortedBy = `Command failed\n${'an item was refused\n'.repeat(20)}`
  const table = tableOf([{ name: 'listing', verdict: new Verdict(), abortedBy, seconds: 1 }])
  expect(table).toContain('aborted: Command failed')
  expect(table).not.toContain('refused')
})
