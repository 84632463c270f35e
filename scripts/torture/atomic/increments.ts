// Eight workers increment one key while its primary replicas are killed and restarted, the proposer most often. Each
// increment gets one attempt. With idempotency keys, all of them are then sent again, and each must count exactly once.

import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Cluster } from '../../harness/cluster.ts'
import type { Answer } from '../../harness/http-client.ts'
import { repeat } from '../../harness/load/loop.ts'
import type { Verdict } from '../verdict.ts'
import { attempt, type Attempted, BUCKET, type Request, untilAnswered } from './requests.ts'

const WORKERS = 8
const INCREMENTS_PER_KILL = 400

export async function increments(
  cluster: Cluster,
  verdict: Verdict,
  random: SeededRandom,
  { count, hasKeys }: { readonly count: number; readonly hasKeys: boolean },
): Promise<void> {
  const key = hasKeys ? 'keyed' : 'plain'
  const requestOf = (at: number): Request => ({
    method: 'POST',
    key,
    suffix: '/increment',
    headers: hasKeys ? { 'idempotency-key': `increment-${at}` } : {},
  })
  const total = async (): Promise<number> => Number((await untilAnswered(cluster, 0, { method: 'GET', key })).body)
  const primaries = await cluster.primariesOf(BUCKET, key)
  const results: Attempted[] = []
  for (let from = 0, kills = 0; from < count; from += INCREMENTS_PER_KILL, kills++) {
    const size = Math.min(INCREMENTS_PER_KILL, count - from)
    const victim = cluster.named(kills % 2 === 0 ? (primaries[0] ?? '') : random.pick(primaries))
    await repeat(size, WORKERS, async (at) => {
      if (at === Math.floor(size / 3)) {
        await victim.kill()
        verdict.inject('SIGKILL')
        victim.start()
      }
      results[from + at] = await attempt(cluster, random.pick(cluster.serving), requestOf(from + at))
    })
    await victim.ready()
    await cluster.whole()
  }

  const values = results.filter((result) => typeof result !== 'string').map(valueOf)
  const unknown = results.filter((result) => result === 'unknown').length
  const sum = await total()
  verdict.count(`${key} increments acknowledged`, values.length)
  verdict.count(`${key} increments unknown`, unknown)
  verdict.hold(new Set(values).size === values.length, `two increments of ${key} returned the same value`)
  verdict.hold(
    sum >= values.length && sum <= values.length + unknown && values.every((value) => value <= sum),
    `${key} is ${sum} after ${values.length} acknowledged and ${unknown} unknown increments`,
  )
  if (!hasKeys) return

  const retried = new Set<number>()
  await repeat(count, WORKERS, async (at) => {
    const value = valueOf(await untilAnswered(cluster, at, requestOf(at)))
    const first = results[at] ?? 'unknown'
    if (typeof first !== 'string')
      verdict.hold(valueOf(first) === value, `increment ${at} returned ${valueOf(first)}, and its retry ${value}`)
    retried.add(value)
  })
  const final = await total()
  verdict.hold(
    final === count && retried.size === count,
    `${count} retried increments returned ${retried.size} different values and left ${final}`,
  )
}

function valueOf({ status, body }: Answer): number {
  if (status !== 200) throw new Error(`an increment was answered with ${status} ${body.toString()}`)
  return (JSON.parse(body.toString()) as { value: number }).value
}
