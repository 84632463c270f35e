// The content codings that a value may declare. A node never decodes a value; it only refuses names that no client
// could decode either, which are most likely mistakes.

/** IANA's HTTP Content Coding Registry, then compression formats that are in use without being registered. */
export const CONTENT_CODINGS: readonly string[] = [
  ...['gzip', 'br', 'zstd', 'deflate', 'compress', 'x-gzip', 'x-compress', 'aes128gcm', 'dcb', 'dcz', 'exi'],
  ...['pack200-gzip', 'snappy', 'lz4', 'xz', 'bzip2'],
]

const CODINGS_MAX = 4
const TEXT_CHARS_MAX = 256

export const CONTENT_CODINGS_WANTED: string = `a list of at most ${CODINGS_MAX} of: ${CONTENT_CODINGS.join(', ')}`

/** The list as it is stored: in lower case and without `identity`, so possibly empty. Null if it is not valid. */
export function normalContentEncoding(text: string): string | null {
  if (text.length > TEXT_CHARS_MAX) return null
  const codings = text
    .split(',')
    .map((coding) => coding.trim().toLowerCase())
    .filter((coding) => coding !== '' && coding !== 'identity')
  const isValid = codings.length <= CODINGS_MAX && codings.every((coding) => CONTENT_CODINGS.includes(coding))
  return isValid ? codings.join(', ') : null
}
