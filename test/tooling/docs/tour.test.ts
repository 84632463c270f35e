// The tour of the core names functions and types, which a rename would leave behind.

import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'

const TOUR = new URL('../../../src/dynamo/README.md', import.meta.url)
const page = readFileSync(TOUR, 'utf8')
const steps = [...page.matchAll(/^(\d+)\. \[.*?\]\((.*?)\)(.*(?:\n +.*)*)/gm)].map(([, number, file, text]) => ({
  number: Number(number),
  file,
  names: [...text.matchAll(/`(#?\w+)`/g)].map(([, name]) => name),
}))

test('the steps are numbered in order, and the introduction says how many there are', () => {
  expect(steps.map(({ number }) => number)).toEqual(steps.map((_, index) => index + 1))
  expect(page).toContain(`through ${steps.length} files`)
})

test.each(steps)('step $number names only what is in $file', ({ file, names }) => {
  const code = readFileSync(new URL(file, TOUR), 'utf8').replaceAll(/^ *(\/\/|\/?\*).*/gm, '')
  const words = new Set(code.match(/#?\w+/g))
  expect(names.filter((name) => !words.has(name))).toEqual([])
})
