// Reads what a node answered: JSON bodies, problem details (RFC 9457), receipts (RFC 9651 dictionaries), and decides which
// exit status a failure means.

import { CommandError, EXIT } from './exit-status.ts'
import { textAt, jsonObject, objectsAt, type JsonObject } from './json-object.ts'
import type { Answer, NodeClient } from './node-client.ts'
import { escapeText } from './terminal-text.ts'
import { foreignAnswer, isFromNode } from './wrong-endpoint.ts'

const LOOKUP_TIMEOUT_MS = 5_000

export function jsonBody(answer: Answer): unknown {
  try {
    return JSON.parse(answer.body.toString('utf8'))
  } catch {
    return null
  }
}

/** Returns the JSON object of a successful answer. `field` is one that a node always sends there, and another server would not. */
export function expectJson(answer: Answer, field: string, json: boolean): JsonObject {
  const body = jsonObject(jsonBody(answer))
  if (answer.status !== 200 || !body.has(field)) throw failure(answer, json)
  return body
}

/** Throws unless a node carried out the request on a key. */
export function expectSuccess(answer: Answer, json: boolean): void {
  if (answer.status >= 400 || !isFromNode(answer)) throw failure(answer, json)
}

/** Fetches what a command can do without, such as the facts for a warning. Returns null on any failure. */
export async function lookUp(node: NodeClient, path: string, field: string): Promise<JsonObject | null> {
  try {
    return expectJson(await node.ask('GET', path, { timeoutMs: LOOKUP_TIMEOUT_MS }), field, false)
  } catch (error) {
    if (error instanceof CommandError) return null
    throw error
  }
}

/** The error that ends a command for an answer that it cannot use. */
export function failure(answer: Answer, json: boolean): CommandError {
  const body = jsonBody(answer)
  const problem = jsonObject(body)
  const code = textAt(problem, 'code')
  if (code === null || !isFromNode(answer)) return new CommandError(EXIT.failed, foreignAnswer(answer))
  return new CommandError(exitStatus(answer.status, code), describe(answer, problem, code), json ? body : undefined)
}

function exitStatus(status: number, code: string): number {
  if (code === 'not-found' || code === 'unknown-member') return EXIT.notFound
  if (code === 'quorum-not-met' || code === 'context-not-reached') return EXIT.quorumNotMet
  // The node refuses only what the user typed with these.
  return status === 400 || code === 'key-too-long' ? EXIT.usage : EXIT.failed
}

function describe(answer: Answer, problem: JsonObject, code: string): string {
  const title = textAt(problem, 'title') ?? code
  const lines = [`${title} (${answer.status} ${code})`]
  const detail = textAt(problem, 'detail')
  if (detail !== null && detail !== title) lines.push(`  ${detail}`)
  for (const replica of objectsAt(problem, 'replicas')) {
    lines.push(`  ${textAt(replica, 'node') ?? '?'}: ${textAt(replica, 'answer') ?? '?'}`)
  }
  const outcome = textAt(problem, 'outcome')
  if (outcome === 'unknown')
    lines.push('  the write may or may not appear later; retry it with the same --idempotency-key')
  return lines.map(escapeText).join('\n')
}

/** The flat dictionary of a receipt; what is not understood is left out. */
export function receiptOf(answer: Answer): Record<string, string | number | boolean> | null {
  const text = answer.headers.get('quorate-receipt')
  if (text === undefined) return null
  const receipt: Record<string, string | number | boolean> = {}
  for (const [, key, value] of text.matchAll(/([a-z*][a-z0-9_.*-]*)(?:=("(?:[^"\\]|\\.)*"|[^,;\s]+))?/g)) {
    if (key !== undefined) receipt[key] = bareItem(value)
  }
  return receipt
}

function bareItem(text: string | undefined): string | number | boolean {
  if (text === undefined) return true
  if (text.startsWith('"')) return text.slice(1, -1).replace(/\\(.)/g, '$1')
  if (text === '?1' || text === '?0') return text === '?1'
  return /^-?\d+(\.\d+)?$/.test(text) ? Number(text) : text
}
