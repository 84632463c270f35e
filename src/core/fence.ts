// A fence lets a client retry a PUT or DELETE in a `siblings` or `lww` bucket while another node may still hold the first
// attempt. `dynamo/coordinator/write/fence.ts` has the rules.

export interface Fence {
  /** The time that separates the first attempt of a write from its retries, in milliseconds since the epoch. */
  readonly atMs: number
  /** 16 hex digits that no other write of the same key has. */
  readonly id: string
}

/** The text of a fence: its time, a dot and its id. */
export const FENCE_TEXT: RegExp = /^[0-9]{1,15}\.[0-9a-f]{16}$/

/** The text must match `FENCE_TEXT`. */
export function parseFence(text: string): Fence {
  const dotAt = text.indexOf('.')
  return { atMs: Number(text.slice(0, dotAt)), id: text.slice(dotAt + 1) }
}
