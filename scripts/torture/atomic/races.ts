// Sends `If-None-Match: *` for one key through all nodes at once. Exactly one caller may win, and its value must stay.

import type { Cluster } from '../../harness/cluster.ts'
import { repeat } from '../../harness/load/loop.ts'
import type { Verdict } from '../verdict.ts'
import { untilAnswered } from './requests.ts'

const RACES_AT_ONCE = 8

export function races(cluster: Cluster, verdict: Verdict, count: number): Promise<void> {
  return repeat(count, RACES_AT_ONCE, async (race) => {
    const key = `race-${race}`
    const answers = await Promise.all(
      cluster.nodes.map(({ name }, at) => {
        const headers = { 'if-none-match': '*', 'idempotency-key': name }
        return untilAnswered(cluster, at, { method: 'PUT', key, body: name, headers })
      }),
    )
    const statuses = answers.map(({ status }) => status)
    const winner = cluster.nodes[statuses.indexOf(201)]?.name
    const stored = (await untilAnswered(cluster, race, { method: 'GET', key })).body.toString()
    const losers = statuses.filter((status) => status === 412).length
    const isRight = stored === winner && losers === statuses.length - 1
    if (verdict.hold(isRight, `${key} was answered with ${statuses.join(', ')} and holds ${stored}`))
      verdict.count('races with one winner')
  })
}
