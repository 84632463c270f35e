// Changes more data under an open snapshot than `--snapshot-bytes-max` allows. The snapshot must end, and the writes go on.

import { connect } from '../../../src/clients/client/index.ts'
import { problemCode } from '../../harness/http-client.ts'
import { repeat } from '../../harness/load/loop.ts'
import { until } from '../../harness/waiting.ts'
import { PROGRESS_WITHIN_MS, type Stage, tryTake } from './stage.ts'

const BUCKET = 'bulk'
const VALUE_BYTES = 64 * 1024
/** A node has at least three fifths of the keys, so each exceeds its budget. */
const DATA_PER_BUDGET = 3
const WRITERS = 4

export async function exceedBudget({ cluster, verdict }: Stage): Promise<void> {
  const first = cluster.node(0)
  await cluster.configure(BUCKET, { conflict: 'atomic' })
  await using client = await connect(first.url)
  const { bytesMax } = await cluster.snapshots(first)
  const keys = Math.ceil((DATA_PER_BUDGET * bytesMax) / VALUE_BYTES)
  const write = (at: number, letter: string): Promise<unknown> =>
    client.bucket<string>(BUCKET).set(`key-${at}`, letter.repeat(VALUE_BYTES), { timeout: '90s' })
  await repeat(keys, WRITERS, (at) => write(at, 'a'))

  let id: string | null = null
  const isTaken = async (): Promise<boolean> => (id = await tryTake(cluster, first, BUCKET)) !== null
  await until('a snapshot is taken', isTaken, PROGRESS_WITHIN_MS, 500)
  await repeat(keys, WRITERS, async (at) => {
    await write(at, 'b')
    const node = cluster.node(at % cluster.nodes.length)
    const { bytes } = await cluster.snapshots(node)
    verdict.hold(bytes <= bytesMax, `${node.name} keeps ${bytes} bytes for snapshots, and its budget is ${bytesMax}`)
    verdict.count('writes under a snapshot that outgrows its budget')
  })

  const answer = await cluster.http.call(first.url, 'GET', `/v1/kv/${BUCKET}?snapshot=${id}&values=false`)
  const hasEnded = problemCode(answer) === 'snapshot-expired' && answer.body.includes('--snapshot-bytes-max')
  const start = answer.body.toString().slice(0, 300)
  if (verdict.hold(hasEnded, `a snapshot beyond its budget answered ${answer.status} ${start}`))
    verdict.count('snapshots that ended at their budget')
}
