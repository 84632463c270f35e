// Maps any string to a Quorate key. Other libraries allow keys that Quorate does not: empty ones, `.` and `..`, very
// long ones, and ones with lone surrogates. Such a key is stored under its beginning and its SHA-256 hash. Every other
// key is stored as it is, so that it can be found with the command line.

import { createHash } from 'node:crypto'

const KEY_BYTES_MAX = 1024
/** In UTF-16 code units, each of which takes at most three bytes. */
const HEAD_LENGTH = 200
const HASH_SUFFIX = /#[\w-]{43}$/

export function storedKey(key: string): string {
  // A key that looks hashed is hashed too, so that two keys never share a stored key.
  return isValid(key) && !isHashed(key) ? key : storedPrefix(key) + hashSuffixOf(key)
}

/** A hashed session id keeps no beginning, because errors quote keys, and an id is a secret. */
export function sessionKey(id: string): string {
  // The client refuses anything but a string.
  return typeof id !== 'string' || isValid(id) ? id : hashSuffixOf(id)
}

function isValid(key: string): boolean {
  return key.isWellFormed() && !/^\.{0,2}$/.test(key) && Buffer.byteLength(key) <= KEY_BYTES_MAX
}

function hashSuffixOf(key: string): string {
  return `#${createHash('sha256').update(key, 'utf16le').digest('base64url')}`
}

export function isHashed(stored: string): boolean {
  return HASH_SUFFIX.test(stored)
}

/** A prefix of the stored key of every key that starts with `prefix`. Other stored keys may have it too. */
export function storedPrefix(prefix: string): string {
  // The head ends before the first surrogate, since a cut could split a pair.
  return prefix.slice(0, HEAD_LENGTH).replace(/[\ud800-\udfff].*/s, '')
}
