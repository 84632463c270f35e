// A *join* is a version that a node writes by itself in place of the siblings of a counter, set or map. It adds nothing to
// them. But it has a new dot, so a DELETE that has read those siblings would not supersede it, and the key would live on
// with an empty value.
//
// A join therefore names the versions that it stands for, and whatever has superseded all of them supersedes it too. If a
// write has missed one of them, the join stays, as that version would have.

import { type Dot, formatDot, parseDot, sameDot } from './dot.ts'
import { isExpiryMarker } from './expiry-marker.ts'
import type { Content, Version } from './version.ts'

/** Clients' metadata names are in lower case, so no client's value can be mistaken for a join. */
const JOIN_META_NAME = 'J'
/** A join that would have to name more dots names none, and counts as a write of its own. */
const DOTS_MAX = 64

/** A version that was joined. If it was a join itself, `origins` are the other versions that it stood for. */
interface Joined {
  readonly dot: Dot
  readonly origins: readonly Dot[]
}

/** Marks `content` as the join of these versions. */
export function asJoinOf(versions: readonly Version[], content: Content): Content {
  const groups = versions.map((version) => [version.dot, ...originsOf(version)])
  if (groups.flat().length > DOTS_MAX) return content
  const text = groups.map((dots) => dots.map(formatDot).join(',')).join(' ')
  return { ...content, meta: [...content.meta, [JOIN_META_NAME, text]] }
}

/**
 * Whether `version` is a join, and the other side of a merge has superseded all that it stands for. That side holds
 * `others`, and has seen what `known` has.
 *
 * Another join supersedes nothing in this way, or two joins of the same siblings would remove each other. Nor does a
 * side without versions, whose record may have been lost.
 */
export function isJoinOfSuperseded(
  version: Version,
  others: readonly Version[],
  known: { has(dot: Dot): boolean },
): boolean {
  if (!isJoin(version) || others.length === 0 || others.some(mayBeJoin)) return false
  const isSuperseded = (dot: Dot): boolean => known.has(dot) && !others.some((other) => sameDot(other.dot, dot))
  return joinedIn(version).every(
    ({ dot, origins }) => isSuperseded(dot) || (origins.length > 0 && origins.every(isSuperseded)),
  )
}

function isJoin({ content }: Version): boolean {
  return content?.meta.at(-1)?.[0] === JOIN_META_NAME
}

/** An expiry marker no longer tells whether its version was a join. */
function mayBeJoin(version: Version): boolean {
  return isJoin(version) || isExpiryMarker(version)
}

function originsOf(version: Version): readonly Dot[] {
  if (!isJoin(version)) return []
  return joinedIn(version).flatMap(({ dot, origins }) => (origins.length > 0 ? origins : [dot]))
}

/** A group that cannot be read stands for the join itself, which only a write that has seen it supersedes. */
function joinedIn(join: Version): readonly Joined[] {
  const text = join.content?.meta.at(-1)?.[1] ?? ''
  return text.split(' ').map((group) => {
    const [dot = join.dot, ...origins] = group.split(',').map((one) => parseDot(one) ?? join.dot)
    return { dot, origins }
  })
}
