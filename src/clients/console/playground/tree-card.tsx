// Makes a replica lose its copy of the key, and shows the walk of the Merkle trees that brings it back.

import type { ReplicaCopy } from '../../../support/schemas/status.ts'
import { useAction, useLoad } from '../state/hooks.ts'
import { counted } from '../ui/format.ts'
import { Button, Card, Failure, Loading, Notice, Table } from '../ui/parts.tsx'
import { Versions } from '../ui/receipt.tsx'
import { Visible } from '../ui/text.tsx'
import { loseCopy, readCopy } from './lab.ts'

const POLL_MS = 1500
const DIGEST_CHARS = 6

export function TreeCard({ keyName, primaries }: { keyName: string; primaries: readonly string[] }) {
  const action = useAction()
  const poll = useLoad(
    (signal) => Promise.all(primaries.map((member) => readCopy(member, keyName, signal))),
    [keyName, primaries.join()],
    POLL_MS,
  )
  const copies = poll.error ? [] : (poll.value ?? [])
  const lose = (member: string): void => action.run(() => loseCopy(member, keyName).finally(poll.reload))
  const note = (
    <>
      Write the key “<Visible text={keyName} />
      ”, pause anti-entropy, lose one copy, and resume.
    </>
  )
  return (
    <Card title="Merkle trees" note={note}>
      <Failure error={action.error ?? poll.error} />
      {!poll.value && !poll.error && <Loading what="the replicas" />}
      {copies.length > 0 && (
        <>
          <Table label="Copies" head={['Replica', 'Versions', 'Partition clock', 'Root', '>Fault']}>
            <tbody class="stacked">{copies.map((copy) => copyRow(copy, lose))}</tbody>
          </Table>
          <Summary copies={copies} />
          {copies.map(walkNote)}
        </>
      )}
    </Card>
  )
}

function copyRow({ node, versions, clock, root }: ReplicaCopy, lose: (member: string) => void) {
  const hasCopy = versions.length > 0
  return (
    <tr key={node}>
      <th scope="row">{node}</th>
      <td data-label="Versions">{hasCopy ? <Versions ids={versions} /> : 'none'}</td>
      <td data-label="Partition clock">
        <code title={clock}>{clock.slice(0, DIGEST_CHARS)}</code>
      </td>
      <td data-label="Root">
        <code title={root}>{root.slice(0, DIGEST_CHARS)}</code>
      </td>
      <td class="number">
        <Button aria-label={`Lose the copy on ${node}`} aria-disabled={!hasCopy} onClick={() => hasCopy && lose(node)}>
          Lose the copy
        </Button>
      </td>
    </tr>
  )
}

function Summary({ copies }: { copies: readonly ReplicaCopy[] }) {
  const differIn = (digest: 'clock' | 'root'): boolean => new Set(copies.map((copy) => copy[digest])).size > 1
  if (!differIn('root')) return <Notice tone="ok">The roots are equal, so the replicas agree.</Notice>
  if (differIn('clock')) return <Notice tone="info">The clocks differ, so a replica has missed a write.</Notice>
  return (
    <Notice tone="warn">
      The clocks are equal but the roots differ, so anti-entropy must walk the trees. Until then, a read of a lost key
      may miss its value, and a write may discard it (known exception E16).
    </Notice>
  )
}

function walkNote({ node, keys, walk }: ReplicaCopy) {
  if (walk === undefined) return null
  const { peer, differing, digests, records, repaired } = walk
  const [branches = [], leaves = []] = differing
  return (
    <p key={node} class="outcome">
      {node} walked its tree with {peer}: root → branch {branches.join(', ')} → leaf {leaves.join(', ')}. It compared{' '}
      {counted(digests, 'digest')}, fetched {counted(records, 'record')} and repaired {repaired}. The partition has{' '}
      {counted(keys, 'key')}.
    </p>
  )
}
