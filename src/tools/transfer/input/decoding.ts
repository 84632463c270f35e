// Turns the bytes of a file into UTF-8 without a byte order mark, unpacking gzip on the way.
//
// Invariant: bytes that are invalid in the file's encoding stay invalid, and are never replaced by U+FFFD. The readers
// refuse the item that holds them, so two keys cannot merge into one.

import { pipeline, Readable } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { getBOMEncoding, normalizeEncoding } from '@exodus/bytes/encoding-lite.js'
import { ByteWindow } from './byte-window.ts'
import { BrokenInput, needsOption, type Notify } from './item.ts'

/** The first bytes, in hexadecimal, of files that are not text. */
const OTHER_FORMATS: readonly (readonly [RegExp, string])[] = [
  [/^504b0304/, 'a ZIP archive or a workbook (.xlsx, .ods); unpack it, or save the sheet as CSV'],
  [/^d0cf11e0/, 'an Excel workbook (.xls); save the sheet as CSV'],
  [/^(fffe0000|0000feff)/, 'encoded in UTF-32, which --encoding does not offer; save it as UTF-8'],
  [/^(28b52ffd|fd377a58)/, 'compressed with zstd or xz; unpack it first'],
  [
    /^(5245444953(3\d){4}|56414c4b4559(3\d){3})f[5-9a-f]/,
    'a Redis snapshot (RDB); serve it with "redis-server --port 6390 --bind 127.0.0.1 --save \'\' --dir FOLDER --dbfilename FILE", and then run "quorate import redis://127.0.0.1:6390"',
  ],
]

const NEVER_IN_UTF8 = Buffer.of(0xff)
const HEAD_BYTES = 4
const RDB_HEAD_BYTES = 10
/** A zero byte in the first line, or on both sides of a character. A cell of UTF-8 may be padded with zero bytes. */
const ZEROS_OF_UTF16 = /^[^\r\n]*[\r\n]?\0|\0[^\0]\0/
const TEXT_HEAD_BYTES = 64

/** The standard name of an encoding, or null if there is no such encoding. */
export function encodingNamed(label: string): string | null {
  const name = normalizeEncoding(label)
  // The standard maps the encodings that it forbids to this one, which decodes nothing.
  return name === 'replacement' ? null : name
}

/** `encoding` is a standard name. A byte order mark overrides it. */
export async function* toUtf8(
  chunks: AsyncIterable<Uint8Array>,
  encoding: string | undefined,
  notify: Notify,
): AsyncGenerator<Buffer> {
  let window = new ByteWindow(chunks)
  if ((await headOf(window)).startsWith('1f8b')) window = new ByteWindow(gunzip(window.rest()))
  const head = await headOf(window)
  const other = OTHER_FORMATS.find(([start]) => start.test(head))
  if (other !== undefined) throw needsOption(`the input is ${other[1]}`)
  const marked = getBOMEncoding(window.bytes)
  if (marked !== null && encoding !== undefined && marked.slice(0, 6) !== encoding.slice(0, 6))
    notify(`the input starts with the byte order mark of ${marked}, so --encoding ${encoding} is ignored`)
  if (marked !== null) window.consume(marked === 'utf-8' ? 3 : 2)
  else if (encoding === undefined && ZEROS_OF_UTF16.test(window.bytes.toString('latin1', 0, TEXT_HEAD_BYTES)))
    throw needsOption(
      'the input has zero bytes, so it may be UTF-16 without a byte order mark; name its encoding, as in --encoding utf-16le',
    )
  const used = marked ?? encoding ?? 'utf-8'
  yield* used === 'utf-8' ? window.rest() : transcode(window.rest(), used)
}

export async function* gunzip(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  try {
    // An error of either stream ends the iteration.
    yield* pipeline(Readable.from(chunks, { objectMode: false }), createGunzip({ chunkSize: 1 << 16 }), () => {})
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && String(error.code).startsWith('Z_'))) throw error
    throw new BrokenInput(`its gzip data is damaged or truncated (${error.message})`)
  }
}

async function headOf(window: ByteWindow): Promise<string> {
  await window.fillTo(HEAD_BYTES)
  // A pipe may be slow, so wait for more bytes only if the input starts like a Redis snapshot (RDB).
  if (/^(?:REDI|VALK)/.test(window.bytes.toString('latin1', 0, HEAD_BYTES))) await window.fillTo(RDB_HEAD_BYTES)
  return window.bytes.toString('hex', 0, RDB_HEAD_BYTES)
}

async function* transcode(chunks: AsyncIterable<Buffer>, encoding: string): AsyncGenerator<Buffer> {
  // In UTF-16, U+FFFD may be a character of the text, so it cannot stand for an error.
  const fatal = encoding.startsWith('utf-16')
  // Node's own decoder lacks the East Asian encodings in a build with small ICU data.
  const { TextDecoder } = await import('@exodus/bytes/encoding.js')
  const decoder = new TextDecoder(encoding, { fatal, ignoreBOM: true })
  const convert = (chunk?: Buffer): Buffer => {
    try {
      const text = decoder.decode(chunk, { stream: chunk !== undefined })
      if (fatal || !text.includes('\ufffd')) return Buffer.from(text)
      return Buffer.concat(text.split('\ufffd').flatMap((part) => [NEVER_IN_UTF8, Buffer.from(part)])).subarray(1)
    } catch {
      throw new BrokenInput(`it is not valid ${encoding}; check --encoding, and that the file is complete`)
    }
  }
  for await (const chunk of chunks) yield convert(chunk)
  yield convert()
}
