// Parses the Quorate-Receipt and Quorate-Explain headers. Their strings are member names, versions and fixed words, none
// of which contains a quote, comma or semicolon.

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
    replicas: headers.get('quorate-explain')?.split(',').map(parseAnswer) ?? [],
  }
}

function parseReceipt(text: string): Receipt {
  const fields = fieldsOf(text.split(','))
  const count = (name: string): number => Number(fields.get(name) ?? 0)
  return {
    n: count('n'),
    required: count('required'),
    replied: count('replied'),
    hinted: count('hinted'),
    durable: count('durable'),
    guarantee: fields.get('guarantee') ?? '',
    node: fields.get('node') ?? '',
    isCached: fields.has('cached'),
  }
}

function parseAnswer(text: string): ReplicaAnswer {
  const [node = '', ...parameters] = text.split(';')
  const fields = fieldsOf(parameters)
  return {
    node: bare(node),
    isFallback: fields.get('role') === 'fallback',
    answer: fields.get('answer') ?? '',
    versions: fields.get('versions')?.split(' ').filter(Boolean) ?? [],
    ms: fields.has('ms') ? Number(fields.get('ms')) : null,
  }
}

function fieldsOf(pairs: readonly string[]): Map<string, string> {
  return new Map(pairs.map((pair) => pair.split('=').map(bare)).map(([name = '', value = '']) => [name, value]))
}

function bare(text: string): string {
  return text.trim().replaceAll('"', '')
}
