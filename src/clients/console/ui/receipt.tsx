// One request on a key: its receipt in words, its vector clock, and what each replica answered.

import type { ComponentChildren } from 'preact'
import type { Exchange, Receipt, ReplicaAnswer } from '../api/receipt.ts'
import { actorNames, dotOf } from '../api/dots.ts'
import { useStore } from '../state/store.ts'
import { counted, formatLatency } from './format.ts'
import { Status, Table } from './parts.tsx'
import type { Tone } from './icon.tsx'

const STATUSES: Readonly<Record<number, readonly [Tone, string]>> = {
  200: ['ok', 'OK'],
  201: ['ok', 'Created'],
  204: ['ok', 'Done'],
  300: ['warn', 'Siblings'],
  404: ['idle', 'No value'],
}

const GUARANTEES: Readonly<Record<string, string>> = {
  linearizable: 'All operations on this key take effect in one order.',
  strict: 'A strict read sees every earlier strict write.',
  sloppy: 'With fallbacks, a read may miss a recent write.',
  eventual: 'Too few replicas were involved to rule out a stale read.',
}

const ANSWERS: Readonly<Record<string, readonly [Tone, string]>> = {
  stored: ['ok', 'Stored'],
  already: ['ok', 'Already had it'],
  hinted: ['warn', 'Stored as a hint'],
  answered: ['ok', 'Answered'],
  same: ['ok', 'Has the same'],
  empty: ['idle', 'Has nothing'],
  filling: ['info', 'Bootstrapping'],
  failed: ['bad', 'Failed'],
  unreachable: ['bad', 'Unreachable'],
  late: ['idle', 'Answered late'],
  'in-flight': ['idle', 'No answer yet'],
  'not-asked': ['idle', 'Not asked'],
  'not-awaited': ['idle', 'Not waited for'],
}

interface Props {
  readonly exchange: Exchange
  /** The key's primary replicas. Those that the response does not mention get a row too. */
  readonly primaries?: readonly string[] | undefined
  readonly isOpen: boolean
  /** Follows the method in the summary. */
  readonly title?: ComponentChildren
  /** What the request returned. It is shown even when the details are closed. */
  readonly children?: ComponentChildren
}

export function ExchangeView({ exchange, primaries = [], isOpen, title, children }: Props) {
  const { method, status, receipt, clock, replicas } = exchange
  const [tone, word] = STATUSES[status] ?? ['bad', status < 500 ? 'Refused' : 'Failed']
  const isServed = receipt !== null && receipt.required > 0
  const others = primaries.filter((node) => replicas.length > 0 && !replicas.some((one) => one.node === node))
  const rows: ReplicaAnswer[] = [
    ...replicas,
    ...others.map((node) => ({ node, isFallback: false, answer: 'not-awaited', versions: [], ms: null })),
  ]
  return (
    <li class="exchange">
      <details open={isOpen}>
        <summary>
          <code class="method">{method}</code>
          <span class="grow">
            {title} {receipt && <span class="note">through {receipt.node}</span>}
          </span>
          {isServed && status < 500 && <span class={`tag ${receipt.guarantee}`}>{receipt.guarantee}</span>}
          <Status tone={tone}>{`${word} (HTTP ${status})`}</Status>
        </summary>
        <p class="note">{isServed ? inWords(receipt, exchange) : 'No replica was asked.'}</p>
        {rows.length > 0 && (
          <Table label="Replicas" head={['Replica', 'Role', 'Answer', 'Versions', '>Time']}>
            <tbody class="stacked">{rows.map(replicaRow)}</tbody>
          </Table>
        )}
      </details>
      {children}
      {clock && (
        <p class="note clock">
          Vector clock <code>{clock}</code>
        </p>
      )}
    </li>
  )
}

function replicaRow({ node, isFallback, answer, versions, ms }: ReplicaAnswer) {
  const [tone, words] = ANSWERS[answer] ?? ['bad', answer.replace('refused:', 'Refused: ')]
  return (
    <tr>
      <th scope="row">{node}</th>
      <td>{isFallback ? 'fallback' : 'primary'}</td>
      <td>
        <Status tone={tone}>{words}</Status>
      </td>
      <td>
        <Versions ids={versions} />
      </td>
      <td class="number">{ms === null || answer === 'unreachable' ? '' : formatLatency(ms)}</td>
    </tr>
  )
}

const VERSIONS_MAX = 3

export function Versions({ ids }: { ids: readonly string[] }) {
  const names = useStore(actorNames)
  const dots = ids.slice(0, VERSIONS_MAX).map((id) => dotOf(id, names))
  return (
    <span class="mono versions" title={ids.join(' ')}>
      {dots.join(' ')}
      {ids.length > VERSIONS_MAX && ` +${ids.length - VERSIONS_MAX}`}
    </span>
  )
}

function inWords(
  { n, required, replied, hinted, durable, guarantee, isCached }: Receipt,
  { method, status }: Exchange,
) {
  if (isCached) return 'The coordinator answered from its local cache.'
  const parts = [
    ...(hinted > 0 ? [`${hinted} from a fallback`] : []),
    ...(method === 'GET' ? [] : [`${durable} on disk`]),
  ]
  const got = `${replied}${parts.length > 0 ? ` (${parts.join(', ')})` : ''}`
  return `It needed ${required} of ${counted(n, 'answer')} and got ${got}. ${status < 500 ? (GUARANTEES[guarantee] ?? '') : ''}`
}
