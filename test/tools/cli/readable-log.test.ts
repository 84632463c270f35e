import { once } from 'node:events'
import { PassThrough, Readable } from 'node:stream'
import { expect, test } from 'vitest'
import { onLines } from '../../../src/tools/cli/processes/log-lines.ts'
import { readableLog } from '../../../src/tools/cli/terminal/readable-log.ts'
import { createLogger } from '../../../src/support/telemetry/logger.ts'

const format = await readableLog(new PassThrough())

function logged(fields: object): string {
  let text = ''
  const destination = { write: (line: string) => void (text += format(line)) }
  createLogger({ node: 'a', level: 'info', destination }).warn(fields, 'link lost')
  return text
}

test('an entry is one line with its time, level, message and fields', () => {
  expect(logged({ peer: 'b', secret: 'hunter2' })).toMatch(
    /^\[\d\d:\d\d:\d\d\.\d{3}\] WARN: link lost \{"peer":"b","secret":"\*\*\*"\}\n$/,
  )
})

test('text in a field cannot start a line or control the terminal', () => {
  const hostile = 'x\n\u001b[2J\u009b\u202e\u2028'
  const text = logged({ bucket: hostile, name: hostile, nested: { [hostile]: [hostile] } })
  expect(text.trimEnd()).not.toMatch(/[\p{Cc}\p{Bidi_Control}\p{Zl}]/u)
  expect(text).toContain('\\u001b[2J')
})

test("an error's stack follows on indented lines", () => {
  const [first, ...rest] = logged({ err: new Error('bad\u001b[2J') })
    .trimEnd()
    .split('\n')
  expect(first).toContain('link lost')
  expect(rest.join('\n')).toContain('readable-log.test.ts')
  for (const line of rest) expect(line).toMatch(/^ [^\p{Cc}]*$/u)
})

test('a line that is no log entry is shown escaped', () => {
  expect(format('crashed\u001b[2J\n')).toBe('crashed\\u001b[2J\n')
})

test('a JSON line has no character at which a log collector could split it', () => {
  const bucket = 'a\n\r\v\f\x1e\x85\u2028\u2029\u202eb'
  let line = ''
  createLogger({ node: 'a', level: 'info', destination: { write: (text) => (line = text) } }).warn({ bucket }, bucket)
  expect(line).toMatch(/^[ -~]+\n$/)
  expect(JSON.parse(line)).toMatchObject({ bucket, msg: bucket })
})

test('the output of a child is split only at line feeds, wherever its chunks end', async () => {
  const written = ['a\rb\u2028c\u2029d', '', 'é']
  const chunks = [...Buffer.from(written.join('\n'))].map((byte) => Buffer.of(byte))
  const stream = Readable.from(chunks, { objectMode: false })
  const lines: string[] = []
  onLines(stream, (line) => lines.push(line))
  await once(stream, 'end')
  expect(lines).toEqual(written)
})
