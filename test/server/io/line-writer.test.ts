// A named pipe stands in for every output that fails and recovers: its reader can stall, leave and come back.

import { execFileSync } from 'node:child_process'
import { closeSync, constants, mkdtempSync, openSync, readSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { LineWriter, QUEUED_BYTES_MAX } from '../../../src/server/io/line-writer.ts'

let folder = ''
let reader = 0
let output = 0
let received = ''
const openReader = (): number => openSync(join(folder, 'pipe'), constants.O_RDONLY | constants.O_NONBLOCK)

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-lines-'))
  execFileSync('mkfifo', [join(folder, 'pipe')])
  reader = openReader()
  output = openSync(join(folder, 'pipe'), constants.O_WRONLY | constants.O_NONBLOCK)
  received = ''
})
afterEach(() => {
  closeSync(reader)
  closeSync(output)
  rmSync(folder, { recursive: true })
})

/** Everything that has come out of the pipe so far. */
function read(): string {
  const buffer = Buffer.alloc(1 << 16)
  try {
    received += buffer.toString('latin1', 0, readSync(reader, buffer))
  } catch (error) {
    expect(error).toMatchObject({ code: 'EAGAIN' })
  }
  return received
}

test('a line is written before write returns', () => {
  new LineWriter(output).write('one\n')
  expect(read()).toBe('one\n')
})

test('lines wait while the pipe has no reader, and reach the next one', async () => {
  const writer = new LineWriter(output)
  closeSync(reader)
  writer.write('one\n')
  writer.write('two\n')
  reader = openReader()
  await vi.waitUntil(() => read() === 'one\ntwo\n')
})

test('behind a stalled reader a bounded number of whole lines is kept, and the rest is counted', async () => {
  const writer = new LineWriter(output)
  writer.onDropped = (lines, cause) => writer.write(`dropped ${lines} ${cause}\n`)
  // Longer than an atomic write to a pipe, so that some are written in parts.
  const lines = Array.from({ length: 500 }, (_, index) => String(index).padEnd(9999, '.'))
  for (const line of lines) writer.write(`${line}\n`)
  await vi.waitUntil(() => read().endsWith('EAGAIN\n'), { interval: 5 })
  const kept = received.split('\n').slice(0, -2)
  expect(kept).toEqual(lines.slice(0, kept.length))
  expect(received.length).toBeGreaterThan(QUEUED_BYTES_MAX / 2)
  expect(received.length).toBeLessThan(2 * QUEUED_BYTES_MAX + 10_000)
  expect(received.endsWith(`dropped ${lines.length - kept.length} EAGAIN\n`)).toBe(true)
})
