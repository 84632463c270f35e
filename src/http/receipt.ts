// Formats the Quorate-Receipt and Quorate-Explain headers. The receipt's members and their order are stable: new
// members may only be appended.

import type { ExplainEntry, Failure, Receipt } from '../coordinator/operations.ts'
import { EXPLAIN_BYTES_MAX } from './limits.ts'
import { sfList, sfParameterized, sfString } from './structured-fields.ts'

export function formatReceipt(receipt: Receipt): string {
  const text = formatCounts(receipt)
  return receipt.cachedMs === undefined ? text : `${text}, cached=${receipt.cachedMs}`
}

function formatCounts(receipt: Receipt): string {
  const { n, required, replied, hinted, durable, guarantee, node, ring, superseded } = receipt
  if (superseded !== undefined || (n | required | replied | hinted | durable) > 0xf) return receiptText(receipt)
  const kind = guarantee === 'strict' ? 0 : guarantee === 'sloppy' ? 1 : guarantee === 'eventual' ? 2 : 3
  const numbers = (n << 18) | (required << 14) | (replied << 10) | (hinted << 6) | (durable << 2) | kind
  let known = texts.get(numbers)
  if (known === undefined || known.ring !== ring || known.node !== node) {
    if (texts.size >= TEXTS_MAX) texts.clear()
    known = { node, ring, text: receiptText(receipt) }
    texts.set(numbers, known)
  }
  return known.text
}

/**
 * A node produces few distinct receipts, so their text is cached. The key packs the receipt's counts, four bits each.
 */
const texts = new Map<number, { readonly node: string; readonly ring: number; readonly text: string }>()
const TEXTS_MAX = 256

function receiptText(receipt: Receipt): string {
  const { n, required, replied, hinted, durable, guarantee, node, ring, superseded } = receipt
  const text = `n=${n}, required=${required}, replied=${replied}, hinted=${hinted}, durable=${durable}, guarantee="${guarantee}", node=${sfString(node)}, ring=${ring}`
  return superseded === undefined ? text : `${text}, superseded=${superseded}`
}

/** One replica's entry in Quorate-Explain. `elapsedMs` is null if the replica has not responded. */
export type ExplainRow = ExplainEntry

const UNANSWERED: readonly string[] = ['in-flight', 'unreachable']

/** Returns the recorded entries and, for a failed operation, a row for each replica that has not responded. */
export function explained(
  noted: readonly ExplainEntry[],
  outcome: Failure | { readonly type: string },
  fallbacks: () => readonly string[],
): readonly ExplainRow[] {
  if (!('replicas' in outcome)) return noted
  const silent = outcome.replicas.filter(
    ({ node, answer }) =>
      UNANSWERED.includes(answer) && !noted.some((entry) => entry.node === node && entry.answer === answer),
  )
  if (silent.length === 0) return noted
  const fallbackNames = fallbacks()
  return [
    ...noted,
    ...silent.map(({ node, answer }): ExplainRow => {
      const role = fallbackNames.includes(node) ? 'fallback' : 'home'
      return { node, role, answer, versions: [], elapsedMs: null }
    }),
  ]
}

/**
 * Formats the rows as a list of at most 4 KiB. To fit, it drops the `versions` parameters first, then rows from the
 * end.
 */
export function formatExplain(entries: readonly ExplainRow[]): string {
  const members = (versions: boolean): string[] =>
    entries.map((entry) =>
      sfParameterized(entry.node, {
        role: entry.role,
        answer: entry.answer,
        ...(versions && { versions: entry.versions.join(' ') }),
        ...(entry.elapsedMs !== null && { ms: Math.max(0, entry.elapsedMs) }),
      }),
    )
  const full = members(true)
  const length = full.reduce((sum, member) => sum + member.length + 2, 0)
  return sfList(length <= EXPLAIN_BYTES_MAX ? full : members(false), EXPLAIN_BYTES_MAX)
}
