// A fence lets a client retry a PUT or DELETE in a `siblings` or `lww` bucket while another node may still hold an
// earlier attempt. `dynamo/coordinator/at-most-once/fence.ts` has the rules.

/** The times between which an attempt gets its timestamp, in milliseconds since the epoch. */
export interface Fence {
  /** 0 for a first attempt. For a retry, the `untilMs` of the attempt before it. */
  readonly afterMs: number
  readonly untilMs: number
  /** 16 hex digits that the attempts of one write share, and that no other write of the same key has. */
  readonly id: string
}

/** The text of a fence: its two times and its id, separated by dots. */
export const FENCE_TEXT: RegExp = /^[0-9]{1,15}\.[0-9]{1,15}\.[0-9a-f]{16}$/

/** The text must match `FENCE_TEXT`. */
export function parseFence(text: string): Fence {
  const [afterMs, untilMs, id = ''] = text.split('.')
  return { afterMs: Number(afterMs), untilMs: Number(untilMs), id }
}
