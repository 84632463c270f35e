// Formats the Quorate-Receipt and Quorate-Explain headers. The receipt's members and their order are stable: new
// members may only be appended.

import type { ExplainEntry, Failure, Receipt } from '../../../dynamo/coordinator/operations.ts'
import type { NodeApi } from '../../node/node.ts'
import type { KeyParams } from '../requests/key-target.ts'
import { EXPLAIN_BYTES_MAX } from '../limits.ts'
import { sfList, sfParameterized, sfString } from '../structured-fields.ts'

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

const UNANSWERED: readonly string[] = ['in-flight', 'unreachable']

/** The fields that the outcomes of all key operations have. */
export type Receipted = Pick<Failure, 'receipt' | 'explain' | 'revision'>

/** Lists the recorded entries and, after a failure, each replica that has not responded. Null without `explain`. */
export function explainOf(node: NodeApi, { bucket, key }: KeyParams, outcome: Failure | Receipted): string | null {
  const { explain: noted } = outcome
  if (noted === undefined) return null
  const silent = ('replicas' in outcome ? outcome.replicas : []).filter(
    ({ node, answer }) =>
      UNANSWERED.includes(answer) && !noted.some((entry) => entry.node === node && entry.answer === answer),
  )
  const fallbacks = silent.length === 0 ? [] : node.status.place(bucket, key).fallbacks
  const rows = silent.map(({ node, answer }): ExplainEntry => {
    return { node, role: fallbacks.includes(node) ? 'fallback' : 'home', answer, versions: [], elapsedMs: null }
  })
  return formatExplain([...noted, ...rows])
}

/**
 * Formats the rows as a list of at most 4 KiB. To fit, it drops the `versions` parameters first, then rows from the
 * end.
 */
function formatExplain(entries: readonly ExplainEntry[]): string {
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
