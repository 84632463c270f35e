// The streams and environment of a command, passed in so that tests see what users see, and the functions that write to
// them. Results go to stdout; progress and errors go to stderr. Text is escaped here on its way out, so commands need
// not do it.

import { isUtf8 } from 'node:buffer'
import { writeFileSync } from 'node:fs'
import { Socket } from 'node:net'
import { type Readable, Writable } from 'node:stream'
import { stripVTControlCharacters, styleText } from 'node:util'
import { isClosedPipe, unwritableStream } from '../../command/file-errors.ts'
import { counted, escapeDocument, escapeText } from '../../command/text.ts'
import type { JsonResult } from './json-result.ts'

export interface ProcessIo {
  readonly env: Readonly<Record<string, string | undefined>>
  readonly stdin: Readable & { readonly isTTY?: boolean }
  readonly stdout: Writable & { readonly isTTY?: boolean; readonly columns?: number; readonly fd?: number }
  readonly stderr: Writable & { readonly isTTY?: boolean; readonly bytesWritten?: number }
}

export interface CommandIo extends ProcessIo {
  readonly result: JsonResult
}

export type Style = 'bold' | 'dim' | 'red' | 'yellow' | 'green'

export function processIo(): ProcessIo {
  const stdout = checkedStream(process.stdout)
  const stderr = checkedStream(process.stderr)
  return { env: process.env, stdin: process.stdin, stdout, stderr }
}

/**
 * Returns a stream that writes everything or fails. Node's own streams do so for terminals, pipes and sockets. For a
 * file or a device, they call write(2) once and ignore its result, so a disk that fills up cuts the output without an
 * error. For a block device they discard everything.
 */
function checkedStream(stream: Writable & { readonly fd?: number }): Writable {
  // A worker thread's stream has no descriptor.
  return stream instanceof Socket || stream.fd === undefined ? stream : new FileStream(stream.fd)
}

class FileStream extends Writable {
  readonly fd: number
  bytesWritten = 0

  constructor(fd: number) {
    super()
    this.fd = fd
  }

  override _write(chunk: Buffer, _encoding: string, done: (error?: Error) => void): void {
    try {
      // This repeats a short write. It is synchronous, so that stdout and stderr keep their order in one file.
      writeFileSync(this.fd, chunk)
    } catch (error) {
      return done(error as Error)
    }
    this.bytesWritten += chunk.length
    done()
  }
}

/** Writes a result: unchanged to a pipe or file, with control characters escaped to a terminal. */
export async function print(io: ProcessIo, text: string): Promise<void> {
  await printIfRead(io, text)
}

/** Like `print`, for a command that stops when its reader does. Returns false if the reader has closed the pipe. */
export function printIfRead(io: ProcessIo, text: string): Promise<boolean> {
  return printRawIfRead(io, io.stdout.isTTY ? escapeDocument(text) : text)
}

/**
 * Writes a stored value: byte for byte to a pipe or file. A terminal gets escaped text and a final line end, and no
 * binary data.
 */
export async function printValue(io: CommandIo, bytes: Buffer): Promise<void> {
  if (!io.stdout.isTTY) return printRaw(io, bytes)
  if (!isUtf8(bytes))
    return printStatus(
      io,
      `the value is binary (${counted(bytes.length, 'byte')}) and is not shown; redirect it to a file, or use --json`,
    )
  const text = bytes.toString('utf8')
  await print(io, text.endsWith('\n') ? text : `${text}\n`)
}

/** Prints a result with the command's `warnings`, once the command has ended or called `io.result.flush`. */
export function printJson(io: CommandIo, fields: object): Promise<void> {
  return io.result.hold(fields, (result) => printExactJson(io, result))
}

/** Prints at once, and adds no field. */
export async function printExactJson(io: CommandIo, value: unknown): Promise<void> {
  await print(io, `${JSON.stringify(value, null, io.stdout.isTTY ? 2 : 0)}\n`)
}

/** Writes without escaping, and waits for a slow reader. Use it for output whose parts are already escaped. */
export async function printRaw(io: ProcessIo, data: string | Uint8Array): Promise<void> {
  await printRawIfRead(io, data)
}

/**
 * Every result is written here. It rejects with a CommandError unless all of `data` was written, or the reader has closed
 * the pipe (`quorate keys b | head`).
 */
export function printRawIfRead(io: ProcessIo, data: string | Uint8Array): Promise<boolean> {
  return new Promise((resolve, reject) => {
    io.stdout.write(data, (error) => {
      // A stream that has failed refuses later writes without the cause.
      const cause = error && (io.stdout.errored ?? error)
      if (!cause || isClosedPipe(cause)) resolve(!cause)
      else reject(unwritableStream('standard output', cause))
    })
  })
}

/** Writes one line to stderr, escaped. A line that `styled` has made red or yellow as a whole keeps its colour. */
export function printStatus(io: ProcessIo, line: string): void {
  const plain = stripVTControlCharacters(line)
  const isStyled = line === styled(io.stderr, 'red', plain) || line === styled(io.stderr, 'yellow', plain)
  io.stderr.write(`${isStyled ? line : escapeText(line)}\n`)
}

export function warn(io: CommandIo, line: string): void {
  io.result.addWarning(line)
  printStatus(io, styled(io.stderr, 'yellow', `warning: ${line}`))
}

export function printLabelled(io: CommandIo, label: string, value: string): void {
  io.stderr.write(`${styled(io.stderr, 'dim', label)} ${escapeText(value)}\n`)
}

/** Escapes `text` and styles it if the stream is a terminal that shows colours. Honours NO_COLOR. */
export function styled(stream: Writable, style: Style, text: string): string {
  return styleText(style, escapeText(text), { stream })
}
