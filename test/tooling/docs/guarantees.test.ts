// The table of guarantees and the tables of their exceptions refer to each other by number.

import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'

const page = readFileSync(new URL('../../../docs/reference/guarantees.md', import.meta.url), 'utf8')

/** The rows whose first cell is this letter and a number, with their last cell. */
const rowsOf = (letter: string) =>
  [...page.matchAll(new RegExp(`^\\| (${letter}\\d+) \\|.*\\| ([^|]+) \\|$`, 'gm'))].map(([, id = '', last = '']) => ({
    id,
    last,
  }))

const affects = (cell: string, guarantee: string): boolean =>
  cell.split(/,? /).includes(guarantee) !== cell.startsWith('All but')

test('each guarantee names exactly the exceptions that affect it', () => {
  const [guarantees, exceptions] = [rowsOf('G'), rowsOf('E')]
  expect(Math.min(guarantees.length, exceptions.length)).toBeGreaterThan(10)
  // An exception keeps its number when another one ends.
  const numbers = exceptions.map(({ id }) => Number(id.slice(1)))
  expect(numbers).toEqual([...new Set(numbers)].sort((a, b) => a - b))
  const exceptionsTo = (guarantee: string): string[] =>
    exceptions.filter(({ last }) => affects(last, guarantee)).map(({ id }) => id)
  expect(guarantees).toEqual(guarantees.map(({ id }) => ({ id, last: exceptionsTo(id).join(', ') || 'None' })))
})
