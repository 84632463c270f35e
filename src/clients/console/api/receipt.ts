// Parses the Quorate-Receipt and Quorate-Explain headers, which are structured fields (RFC 9651).

import { type InnerList, type Item, parseDictionary, parseList } from 'structured-headers'
import type { Receipt as FullReceipt } from '../../client/api/types.ts'
import { noteDot } from './dots.ts'

export interface Receipt extends Pick<FullReceipt, 'n' | 'required' | 'replied' | 'hinted' | 'durable' | 'node'> {
  readonly guarantee: string
  readonly isCached: boolean
}

export interface ReplicaAnswer {
  readonly node: string
  readonly isFallback: boolean
  readonly answer: string
  readonly versions: readonly string[]
  readonly ms: number | null
}

/** One request on a key, and how the cluster served it. */
export interface Exchange {
  readonly id: number
  readonly method: string
  readonly status: number
  readonly receipt: Receipt | null
  /** The response's context as a vector clock. */
  readonly clock: string | null
  readonly replicas: readonly ReplicaAnswer[]
}

let lastId = 0

export function exchangeOf(method: string, status: number, headers: Pick<Headers, 'get'>): Exchange {
  noteDot(headers.get('quorate-version'), headers.get('quorate-dot'))
  const receipt = headers.get('quorate-receipt')
  return {
    id: ++lastId,
    method,
    status,
    receipt: receipt === null ? null : parseReceipt(receipt),
    clock: headers.get('quorate-clock'),
    replicas: parseList(headers.get('quorate-explain') ?? '').map(answerOf),
  }
}

function parseReceipt(text: string): Receipt {
  const fields = parseDictionary(text)
  const count = (name: string): number => Number(fields.get(name)?.[0] ?? 0)
  return {
    n: count('n'),
    required: count('required'),
    replied: count('replied'),
    hinted: count('hinted'),
    durable: count('durable'),
    guarantee: textOf(fields.get('guarantee')?.[0]),
    node: textOf(fields.get('node')?.[0]),
    isCached: fields.has('cached'),
  }
}

function answerOf([node, fields]: Item | InnerList): ReplicaAnswer {
  return {
    node: textOf(node),
    isFallback: fields.get('role') === 'fallback',
    answer: textOf(fields.get('answer')),
    versions: textOf(fields.get('versions')).split(' ').filter(Boolean),
    ms: fields.has('ms') ? Number(fields.get('ms')) : null,
  }
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value : ''
}
