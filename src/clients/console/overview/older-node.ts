// Stands in for the findings of a node of a release up to 0.8.0, which reports none. Such a node can answer a page that
// a newer one has served, after a rollback or behind a proxy.

import type { Cluster } from '../api/types.ts'
import { subject } from '../ui/format.ts'

type Finding = Cluster['findings'][number]

export function findingsOfOlder(cluster: Cluster, node: string): Finding[] {
  const findings: Finding[] = []
  const away = cluster.members.filter(({ status }) => status === 'unreachable').map(({ name }) => name)
  if (away.length > 0)
    findings.push({
      code: 'member-unreachable',
      severity: 2 * away.length >= cluster.members.length ? 'critical' : 'warning',
      message: `${subject(away, 'is', 'are')} unreachable.`,
      advice: 'Start what is down, or repair the network.',
      members: away,
    })
  for (const message of cluster.warnings ?? [])
    findings.push({ code: 'older-member-warning', severity: 'warning', message, advice: '', members: [] })
  findings.push({
    code: 'older-version',
    severity: 'info',
    message: `${node} runs an older version, which does not judge the cluster’s health.`,
    advice: 'Reload this page to get the console of that version, or open the console of an upgraded member.',
    members: [node],
  })
  return findings
}
