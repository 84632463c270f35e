// Catches a mutant that no longer applies, without the cost of running the mutants.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { MUTANTS } from '../../scripts/mutants/list.ts'
import { revisionOf, shareOf } from '../../scripts/mutants/selection.ts'

test.each(MUTANTS)('$name still fits the sources', ({ edits }) => {
  for (const { file, find } of edits)
    expect(readFileSync(file, 'utf8').split(find).length - 1, `${file}: ${find}`).toBe(1)
})

test('the shares of many commits cover all mutants, a twelfth at a time', () => {
  const shares = Array.from({ length: 200 }, (_, commit) => shareOf(MUTANTS, 12, String(commit)))
  for (const { length } of shares) expect(Math.abs(length - MUTANTS.length / 12)).toBeLessThan(1)
  expect(new Set(shares.flat()).size).toBe(MUTANTS.length)
})

test('outside Git, the changelog chooses the share', () => {
  const root = mkdtempSync(join(tmpdir(), 'quorate-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  writeFileSync(join(root, 'CHANGELOG.md'), 'changes')
  // An invalid `.git` file keeps Git from finding a repository further up.
  writeFileSync(join(root, '.git'), '')
  expect(revisionOf(root)).toBe('changes')
})
