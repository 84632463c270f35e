// W3C Trace Context. A node passes it around as one string, the trace: the 55 characters of a `traceparent`, followed
// by a space and the `tracestate` if there is one.

const PARENT_CHARS = 55
/** Only later versions may have more fields. A comma shows that the header was sent twice. */
const TRACEPARENT = /^(?!ff|00.{54})[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}(?:-[^,]*)?$/
/** A value is printable ASCII without `,` and `=`. */
const MEMBER = /^[a-z0-9][a-z0-9_*/@-]{0,255}=[ -+\--<>-~]{1,256}$/
const MEMBERS_MAX = 32
/** The `tracestate` length that vendors should propagate. Members longer than `LONG_MEMBER_CHARS` are removed first. */
const STATE_CHARS_MAX = 512
const LONG_MEMBER_CHARS = 128

/** Null if `traceparent` is missing or invalid. An invalid `tracestate` is left out. */
export function traceOf(traceparent: unknown, tracestate?: unknown): string | null {
  if (typeof traceparent !== 'string' || !TRACEPARENT.test(traceparent)) return null
  const parent = traceparent.slice(0, PARENT_CHARS)
  const state = typeof tracestate === 'string' ? validState(tracestate) : ''
  return state === '' ? parent : `${parent} ${state}`
}

/** The `tracestate` of a trace, or an empty string. */
export function stateOf(trace: string): string {
  return trace[PARENT_CHARS] === ' ' ? trace.slice(PARENT_CHARS + 1) : ''
}

function validState(header: string): string {
  const members = header
    .split(',')
    .map((member) => member.trim())
    .filter((member) => member !== '')
  if (members.length > MEMBERS_MAX || !members.every((member) => MEMBER.test(member))) return ''
  // If two members have the same key, the first is the newer.
  const keys = members.map((member) => member.split('=')[0])
  const kept = members.filter((_, index) => keys.indexOf(keys[index]) === index)
  // If no member is long, the index is -1, which removes the last member.
  while (kept.join().length > STATE_CHARS_MAX)
    kept.splice(
      kept.findLastIndex((member) => member.length > LONG_MEMBER_CHARS),
      1,
    )
  return kept.join()
}
