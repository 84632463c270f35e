// A pattern that matches nothing would silently move a renamed file to another suite.

import { globSync } from 'node:fs'
import { expect, test } from 'vitest'
import { PROJECT } from '../../../scripts/check/process.ts'
import * as suites from '../../suites.ts'

/** Expands braces, so that each name in them is checked. */
function alternativesOf(pattern: string): string[] {
  const [braces, names] = /\{([^{}]*)\}/.exec(pattern) ?? []
  if (braces === undefined || names === undefined) return [pattern]
  return names.split(',').flatMap((name) => alternativesOf(pattern.replace(braces, name)))
}

const lists = Object.entries(suites).filter((entry): entry is [string, string[]] => Array.isArray(entry[1]))

test.for(lists)('every pattern of %s matches a file', ([, patterns]) => {
  const unmatched = patterns.flatMap(alternativesOf).filter((one) => globSync(one, { cwd: PROJECT }).length === 0)
  expect(unmatched).toEqual([])
})
