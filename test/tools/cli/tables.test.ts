// Tables on a narrow terminal, and what `put` says when it leaves siblings for such a table.

import { expect, test } from 'vitest'
import { servedNode } from '../transfer/served-node.ts'
import { runCli, saying } from './fake-node.ts'

async function start() {
  const env = { QUORATE_URL: (await servedNode()).url, NO_COLOR: '1' }
  return (line: string, columns?: number) => runCli(line.split(' '), { env, terminal: columns !== undefined, columns })
}

const wordsOf = (text: string): Set<string> => new Set(text.match(/[^\s\u2500-\u257f]+/g))
const widthOf = (text: string): number => Math.max(...text.split('\n').map((line) => line.length))

test.for(['cluster', 'get b short', 'get b long'])('"%s" fits 80 columns, and shows every cell whole', async (line) => {
  const quorate = await start()
  for (const letter of 'ab') {
    await quorate(`put b short ${letter.repeat(15)}`)
    await quorate(`put b long ${letter.repeat(100)}`)
  }
  const { stdout: wide } = await quorate(line, 200)
  const { stdout: narrow } = await quorate(line, 80)
  expect(widthOf(wide)).toBeGreaterThan(80)
  expect(widthOf(narrow)).toBeLessThanOrEqual(80)
  expect(wordsOf(narrow)).toEqual(wordsOf(wide))
  expect((await quorate(line, widthOf(wide))).stdout).toBe(wide)
})

test('a put that leaves siblings says how to overwrite or merge them, unless it is to be quiet', async () => {
  const quorate = await start()
  expect((await quorate('put b k 1')).stderr).not.toContain('siblings')
  const advice = /^siblings 2$.*has 2 values.*overwrite.*--context latest.*merge/ms
  expect(await quorate('put b k 2')).toEqual({ status: 0, stdout: '', stderr: saying(advice) })
  expect((await quorate('put b k 3 --quiet')).stderr).toBe('')
  expect((await quorate('put b k 4 --json')).stderr).toBe('')
  expect((await quorate('put b k 5 --context latest')).stderr).not.toContain('siblings')
})
