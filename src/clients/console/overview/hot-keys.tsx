// The most requested keys of the cluster, among those that the token may read.

import type { HotKeyReport } from '../../../support/schemas/status.ts'
import { request } from '../api/http.ts'
import { useLoad } from '../state/hooks.ts'
import { hrefOf } from '../state/route.ts'
import { formatRate, listed } from '../ui/format.ts'
import { Bar, Card, Empty, Failure, Loading, Table } from '../ui/parts.tsx'
import { Visible } from '../ui/text.tsx'

/** The node's rates cover three to four seconds, so a faster poll would show nothing new. */
const POLL_MS = 3000
/** About the rate from which a node treats a key as hot: 16 requests in those seconds. */
const HOT_PER_SECOND_MIN = 5

export function HotKeys() {
  const { value, error } = useLoad((signal) => request<HotKeyReport>('v1/hot-keys?limit=6', { signal }), [], POLL_MS)
  const missing = value?.unreported.length ? ` Requests through ${listed(value.unreported)} are not counted.` : ''
  const keys = (value?.keys ?? []).filter((one) => one.readsPerSecond + one.writesPerSecond >= HOT_PER_SECOND_MIN)
  const most = Math.max(...keys.map((one) => one.readsPerSecond + one.writesPerSecond))
  return (
    <Card title="Hot keys" note={`The most requested keys, from ${HOT_PER_SECOND_MIN} requests a second.${missing}`}>
      <Failure error={error} />
      {!value && !error && <Loading what="hot keys" />}
      {value && keys.length === 0 && <Empty title="No key is hot right now" />}
      {keys.length > 0 && (
        <Table label="Hot keys" head={['Key', 'Bucket', 'Load', '>Reads/s', '>Writes/s']}>
          <tbody>
            {keys.map(({ bucket, key, readsPerSecond, writesPerSecond }) => (
              <tr key={JSON.stringify([bucket, key])}>
                <th scope="row" class="clip mono">
                  <a href={hrefOf({ screen: 'data', bucket, key })}>
                    <Visible text={key} />
                  </a>
                </th>
                <td class="clip">
                  <Visible text={bucket} />
                </td>
                <td class="wide">
                  <Bar share={(readsPerSecond + writesPerSecond) / most} label="Load relative to the hottest key" />
                </td>
                <td class="number">{formatRate(readsPerSecond)}</td>
                <td class="number">{formatRate(writesPerSecond)}</td>
              </tr>
            ))}
          </tbody>
        </Table>
      )}
    </Card>
  )
}
