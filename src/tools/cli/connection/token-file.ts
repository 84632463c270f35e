// Reads the token in the file that QUORATE_TOKEN_FILE names, at the start of a command and again after a 401.
//
// Invariant: no message shows the file's content, or a path that may be the token itself.

import { closeSync, fstatSync, openSync, readSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { trimmedToken } from '../../../clients/client/requests/token-source.ts'
import type { Credentials } from '../../command/credentials.ts'
import { UsageError } from '../../command/exit-status.ts'
import { escapeText, quote } from '../../command/text.ts'
import { asOwnUser } from '../../../server/io/effective-user.ts'
import { reasonOf } from '../../../server/io/system-error.ts'
import { decodeText } from '../../../support/config/text-file.ts'
import { looksLikeToken } from '../startup/auth-file.ts'

const FILE_BYTES_MAX = 16 * 1024
/** A file that is being replaced may be missing, empty or incomplete for a moment. */
const REREAD = { attempts: 20, pauseMs: 100 }

type Reading = { readonly token: string } | { readonly problem: string }

/**
 * The tokens that were read from pipes, by path. A pipe can be read only once, and a command may open several clients.
 */
const pipedTokens = new Map<string, string>()

/**
 * Returns a function that reads the token from the file again. Throws if the file has no token now. If it has none
 * later, `warn` gets the reason and the last token stays in use.
 */
export function tokenFromFile(path: string, warn: (line: string) => void): NonNullable<Credentials['token']> {
  if (looksLikeToken(path.trim()))
    throw new UsageError('QUORATE_TOKEN_FILE must name a file; the token itself belongs in QUORATE_TOKEN')
  const first = read(path)
  if ('problem' in first) throw new UsageError(`QUORATE_TOKEN_FILE: ${first.problem}`)
  let { token } = first
  return async () => {
    const reading = await readUntilSame(path, token)
    if ('problem' in reading) warn(`the token stays the same: ${reading.problem}`)
    else token = reading.token
    return token
  }
}

/**
 * Reads the file's token. A partly written token looks valid, so a token that differs from `current` is accepted only
 * once two reads in a row agree.
 */
async function readUntilSame(path: string, current: string): Promise<Reading> {
  let before: Reading = { token: current }
  for (let attempt = 0; attempt < REREAD.attempts; attempt++) {
    const reading = await asOwnUser(() => read(path))
    if ('token' in reading && 'token' in before && reading.token === before.token) return reading
    before = reading
    await delay(REREAD.pauseMs)
  }
  return 'problem' in before ? before : { problem: `${quote(path)} keeps changing` }
}

function read(path: string): Reading {
  const piped = pipedTokens.get(path)
  if (piped !== undefined) return { token: piped }
  try {
    const { bytes, isRegular } = readStart(path, FILE_BYTES_MAX + 1)
    if (bytes.length > FILE_BYTES_MAX) return { problem: `${quote(path)} is larger than ${FILE_BYTES_MAX} bytes` }
    const text = decodeText(bytes)
    if (text.trim() === '') return { problem: `${quote(path)} is empty` }
    const token = trimmedToken(text)
    if (token === null)
      return { problem: `${quote(path)} must hold only a token, which is one word of printable ASCII` }
    if (!isRegular) pipedTokens.set(path, token)
    return { token }
  } catch (error) {
    return { problem: `cannot read ${quote(path)}: ${escapeText(reasonOf(error))}` }
  }
}

function readStart(path: string, bytesMax: number): { readonly bytes: Buffer; readonly isRegular: boolean } {
  const file = openSync(path, 'r')
  try {
    const buffer = Buffer.alloc(bytesMax)
    let length = 0
    while (length < bytesMax) {
      const added = readSync(file, buffer, { offset: length })
      if (added === 0) break
      length += added
    }
    return { bytes: buffer.subarray(0, length), isRegular: fstatSync(file).isFile() }
  } finally {
    closeSync(file)
  }
}
