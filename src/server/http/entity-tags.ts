// Parses the entity tags of If-Match and If-None-Match (RFC 9110, section 8.8.3).

export interface EntityTag {
  readonly weak: boolean
  readonly tag: string
}

// Whitespace can match in only one way. Otherwise a long run of it before an invalid tag would cause quadratic
// backtracking.
const TAG = /[\t ]*(?:(W\/)?"([\x21\x23-\x7e\x80-\xff]*)"[\t ]*)?(?:,|$)/y

/** `*`, the tags in order, or null when malformed. Empty list members are skipped (section 5.6.1.2). */
export function parseEntityTags(text: string): readonly EntityTag[] | '*' | null {
  if (text.trim() === '*') return '*'
  const tags: EntityTag[] = []
  TAG.lastIndex = 0
  while (TAG.lastIndex < text.length) {
    const match = TAG.exec(text)
    if (match === null) return null
    if (match[2] !== undefined) tags.push({ weak: match[1] !== undefined, tag: match[2] })
  }
  return tags.length > 0 ? tags : null
}

export const ENTITY_TAGS_WANTED = '* or entity tags in double quotes, as in the ETag header'
