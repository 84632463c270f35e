// Catches a mutant that no longer applies, without the cost of running the mutants.

import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { MUTANTS } from '../../scripts/mutants/list.ts'

test.each(MUTANTS)('$name still fits the sources', ({ edits }) => {
  for (const { file, find } of edits)
    expect(readFileSync(file, 'utf8').split(find).length - 1, `${file}: ${find}`).toBe(1)
})
