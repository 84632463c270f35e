// The answers that only a badly planned cluster gives: the findings about too few members and doubtful zones, and the
// refusal of a change for which a member has no room.

import { Cluster } from '../../harness/cluster.ts'
import type { Facts } from './facts.ts'
import { NodeProbe } from './probe.ts'

const VALUE = Buffer.alloc(256 * 1024)
const VALUES = 96

export async function observeSmallCluster(facts: Facts, main: string): Promise<void> {
  await using cluster = await Cluster.prepare({ nodes: 2, main, args: ['--partitions', '256'] })
  const [small, large] = [cluster.node(0), cluster.node(1)]
  await Promise.all([
    cluster.startNodes([small], '--zone', 'a', '--weight', '0.01', '--memory-bytes-max', '4MiB'),
    cluster.startNodes([large], '--zone', 'A'),
  ])
  await cluster.whole()
  await cluster.configure('replicated', { n: 3 })
  await cluster.configure('single', { n: 1, conflict: 'lww', values: 'memory' })
  for (let key = 0; key < VALUES; key++) await cluster.call(large, 'PUT', `/v1/kv/single/${key}`, { body: VALUE })

  const probe = new NodeProbe(facts, cluster.http, large)
  const { findings } = await cluster.json<{ findings: readonly { code: string }[] }>(large, '/v1/cluster')
  const planning = findings.filter(({ code }) => code === 'too-few-members' || code === 'doubtful-zones')
  facts.addJson('http', 'the findings of a small cluster ->', planning)

  await probe.command('cluster ok-to-stop --wait --json')
  await probe.command('cluster ok-to-stop --wait --allow-outage --json')

  const member = `/v1/cluster/members/${large.name}`
  await probe.request('plan without room', 'POST /v1/cluster/plan', { json: { leave: [large.name] } })
  await probe.request('leave without room', 'POST /v1/cluster/leave')
  await probe.request('let a member leave without room', `POST ${member}/leave`, { json: { force: false } })
  await probe.request('set a member without room', `PATCH ${member}`, { json: { weight: 0.01 } })
  await probe.command(`cluster leave ${large.name} --json`)
  await probe.command(`cluster set ${large.name} --weight 0.01 --json`)
  await probe.command(`cluster set ${large.name} --weight 0.01 --force --json`)
}
