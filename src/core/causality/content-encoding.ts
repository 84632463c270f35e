// Keeps the content coding of a value, such as gzip, as a reserved entry of its metadata, so that it reaches replicas,
// hints and the disk without a new format. Users' metadata names are in lower case, so none collides with the reserved
// name.

import type { Content } from './version.ts'

export const CONTENT_ENCODING_NAME = 'Content-Encoding'

export function withContentEncoding(content: Content, encoding: string): Content {
  return { ...content, meta: [...content.meta, [CONTENT_ENCODING_NAME, encoding]] }
}

export function contentEncodingOf({ meta }: Content): string | undefined {
  for (const [name, value] of meta) if (name === CONTENT_ENCODING_NAME) return value
  return undefined
}

/** The metadata that the client stored. */
export function userMetaOf(content: Content): Content['meta'] {
  const { meta } = content
  return contentEncodingOf(content) === undefined ? meta : meta.filter(([name]) => name !== CONTENT_ENCODING_NAME)
}
