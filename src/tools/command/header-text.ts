// Checks and decodes the text in HTTP header values. A header value is bytes, which Node represents as Latin-1
// characters; the command line sends and reads those bytes as UTF-8, as curl does.

import { isUtf8 } from 'node:buffer'

/** Whether a header can carry `text`: it has no ASCII control character other than tab (RFC 9110, section 5.5). */
export function isHeaderText(text: string): boolean {
  return !/[^\t\x20-\x7e\x80-\uffff]/.test(text)
}

/** Decodes a header value as UTF-8. Returns null if it is not valid UTF-8. */
export function textOfHeader(value: string): string | null {
  if (!/[\x80-\uffff]/.test(value)) return value
  const bytes = Buffer.from(value, 'latin1')
  return isUtf8(bytes) ? bytes.toString() : null
}
