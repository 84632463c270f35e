// The playground's operations, which cut links and send a request through any member, and the log of those requests.
// The state outlives the screen, so the user can look at the overview in the middle of an experiment.

import type { Links, ReplicaCopy } from '../../../support/schemas/status.ts'
import { noteDot } from '../api/dots.ts'
import { type ApiError, problemIn, request, segment } from '../api/http.ts'
import { type Exchange, exchangeOf } from '../api/receipt.ts'
import type { Level, Placement } from '../api/types.ts'
import { Store } from '../state/store.ts'

export const BUCKET = 'playground'
const LOG_MAX = 30

export type Pair = readonly [string, string]

export interface KeyRequest {
  readonly method: 'GET' | 'PUT' | 'DELETE'
  readonly key: string
  readonly text?: string | undefined
  readonly context?: string | undefined
  readonly r?: Level
  readonly w?: Level
  readonly sloppy?: boolean
}

export interface Result {
  readonly request: KeyRequest
  readonly exchange: Exchange
  readonly context: string | undefined
  /** What a read returned: nothing, one value, or the siblings. */
  readonly values: readonly string[]
  /** The dot of each sibling. */
  readonly dots: readonly (string | undefined)[]
  readonly error: ApiError | null
}

export const lab = new Store<{
  key: string
  log: readonly Result[]
  /** The cuts that the user has asked for. They are shown until a poll that began after `confirmedAtMs` reports them. */
  wanted: { readonly cut: readonly Pair[]; readonly confirmedAtMs: number } | null
}>({ key: 'cart', log: [], wanted: null })

export function readLinks(signal?: AbortSignal): Promise<Links> {
  return request('v1/dev/links', { signal })
}

export async function readPlacement(key: string, signal?: AbortSignal): Promise<Placement> {
  return request(`v1/ring/${BUCKET}/${segment(key)}`, { signal })
}

export function cutsIn({ members }: Links): Pair[] {
  const pairs = members.flatMap(({ name, cut }) => cut.map((other): Pair => [name, other]))
  return pairs.filter(([a, b]) => a < b || !pairs.some(([first, second]) => first === b && second === a))
}

export function isCut(cut: readonly Pair[], a: string, b: string): boolean {
  return cut.some((pair) => pair.includes(a) && pair.includes(b))
}

export function between(these: readonly string[], those: readonly string[]): Pair[] {
  return these.flatMap((a) => those.map((b): Pair => [a, b]))
}

let lastChange: Promise<unknown> = Promise.resolve()

/** Replaces the cuts. Changes are sent one after the other, so that quick clicks take effect in their order. */
export async function setCuts(
  cut: readonly Pair[],
  faults: { delayMs?: number; dropRate?: number } = {},
): Promise<void> {
  lab.set({ wanted: { cut, confirmedAtMs: Infinity } })
  const change = lastChange.then(() => request('v1/dev/links', { method: 'PUT', json: { cut, ...faults } }))
  lastChange = change.catch(() => {})
  try {
    await change
  } finally {
    if (lab.state.wanted?.cut === cut) lab.set({ wanted: { cut, confirmedAtMs: Date.now() } })
  }
}

interface Relayed {
  readonly status: number
  readonly headers: Readonly<Record<string, string | undefined>>
  readonly text: string
  readonly truncated: boolean
}

function sendThrough(member: string, asked: KeyRequest & { replica?: true }, signal?: AbortSignal): Promise<Relayed> {
  return request(`v1/dev/relay/${segment(member)}`, { method: 'POST', json: { bucket: BUCKET, ...asked }, signal })
}

export async function readCopy(member: string, key: string, signal: AbortSignal): Promise<ReplicaCopy> {
  const { status, text } = await sendThrough(member, { method: 'GET', key, replica: true }, signal)
  if (status !== 200) throw problemIn(status, text)
  const copy = JSON.parse(text) as ReplicaCopy
  for (const [index, version] of copy.versions.entries()) noteDot(version, copy.dots?.[index])
  return copy
}

export async function loseCopy(member: string, key: string): Promise<void> {
  const { status, text } = await sendThrough(member, { method: 'DELETE', key, replica: true })
  if (status !== 200) throw problemIn(status, text)
}

/** Resolves with the member's response, whatever its status, and logs it. */
export async function relay(member: string, keyRequest: KeyRequest): Promise<Result> {
  const { status, headers, text, truncated } = await sendThrough(member, keyRequest)
  const siblings = status === 300 ? siblingsIn(text, truncated) : []
  for (const { version, dot } of siblings) noteDot(version, dot)
  const result: Result = {
    request: keyRequest,
    exchange: exchangeOf(keyRequest.method, status, { get: (name) => headers[name] ?? null }),
    context: headers['quorate-context'],
    values: status === 200 ? [text] : siblings.map((one) => one.text ?? '(not text)'),
    dots: siblings.map(({ dot }) => dot),
    error: status >= 400 && status !== 404 ? problemIn(status, text) : null,
  }
  lab.set({ log: [result, ...lab.state.log].slice(0, LOG_MAX) })
  return result
}

type Siblings = readonly { readonly text?: string; readonly version?: string; readonly dot?: string }[]

function siblingsIn(json: string, isTruncated: boolean): Siblings {
  return isTruncated ? [{ text: '(too large to show)' }] : (JSON.parse(json) as { siblings: Siblings }).siblings
}
