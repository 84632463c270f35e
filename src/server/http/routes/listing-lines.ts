// A page of a listing as JSON Lines: one line that describes the page, and then the keys as an export has them. A
// command can copy those bytes to its file without parsing them.

import { PAGE_OF_LINES_TYPE, type PageHead } from '../../../support/export-record.ts'
import type { PageResult } from '../../service/requests.ts'
import { flagsOf } from './listing-values.ts'

export const LINES_CONTENT = { [PAGE_OF_LINES_TYPE]: { schema: { type: 'string' } } }

export function pageOfLines(
  page: PageResult,
  { lines, partition, partitions }: NonNullable<PageResult['exported']>,
): Buffer {
  const texts: string[] = []
  const unread: PageHead['unread'][number][] = []
  let values = 0
  for (const [at, line] of lines.entries()) {
    if (line === null) unread.push({ key: page.keys[at] as string, after: texts.length })
    else {
      texts.push(line.text)
      values += line.values
    }
  }
  const { cursor, more } = page
  const head: PageHead = { cursor, more, partition, partitions, lines: texts.length, values, unread, ...flagsOf(page) }
  texts.unshift(`${JSON.stringify(head)}\n`)
  // Joining the lines first would put another copy of the page on the heap.
  const body = Buffer.allocUnsafe(texts.reduce((bytes, text) => bytes + Buffer.byteLength(text), 0))
  let at = 0
  for (const text of texts) at += body.write(text, at)
  return body
}
