// The callers that have put the most load on the cluster in the last minute.

import type { CallerReport } from '../../../support/schemas/callers.ts'
import { request } from '../api/http.ts'
import { useLoad } from '../state/hooks.ts'
import { formatBytes, formatRate, listed } from '../ui/format.ts'
import { Bar, Card, Empty, Failure, Loading, Table } from '../ui/parts.tsx'
import { Visible } from '../ui/text.tsx'

const POLL_MS = 5000

export function Callers() {
  const { value, error } = useLoad((signal) => request<CallerReport>('v1/callers?limit=6', { signal }), [], POLL_MS)
  const missing = value?.unreported.length ? ` Requests through ${listed(value.unreported)} are not counted.` : ''
  const callers = value?.callers ?? []
  return (
    <Card title="Callers" note={`The heaviest callers of the last minute, by their estimated cost.${missing}`}>
      <Failure error={error} />
      {!value && !error && <Loading what="callers" />}
      {value && callers.length === 0 && <Empty title="No caller in the last minute" />}
      {callers.length > 0 && (
        <Table label="Callers" head={['Token', 'Address', 'Bucket', 'Load', '>Operations/s', '>Bytes/s', '>Refused/s']}>
          <tbody>
            {callers.map(
              ({ tokenName, address, bucket, share, operationsPerSecond, bytesPerSecond, refusedPerSecond }) => (
                <tr key={JSON.stringify([tokenName, address, bucket])}>
                  <th scope="row" class="clip">
                    {tokenName ?? 'none'}
                  </th>
                  <td class="clip mono">{address}</td>
                  <td class="clip">
                    <Visible text={bucket} />
                  </td>
                  <td class="wide">
                    <Bar share={share} label="Share of the cluster’s load" />
                  </td>
                  <td class="number">{formatRate(operationsPerSecond)}</td>
                  <td class="number">{formatBytes(bytesPerSecond)}</td>
                  <td class="number">{formatRate(refusedPerSecond)}</td>
                </tr>
              ),
            )}
          </tbody>
        </Table>
      )}
    </Card>
  )
}
