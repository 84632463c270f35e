// Writes the manual's table of alerts from its source: `npx node scripts/docs/manual-tables.ts`.
// A page marks its table with the lines `<!-- generated NAME -->` and `<!-- end -->`.

import assert from 'node:assert'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import { readArguments } from '../support/command-line.ts'
import { PROJECT_ROOT } from '../release/checkout.ts'

/** The section of the manual that says more about each alert, relative to the runbooks. */
const ALERTS_BY_SECTION: Readonly<Record<string, readonly string[]>> = {
  '#first-checks': ['QuorateSlowFast', 'QuorateSlowSlowly', 'QuorateHintsNotDelivered'],
  '#a-partial-partition': ['QuorateLinkBroken'],
  '#an-expiring-certificate': ['QuorateCertificateExpiring', 'QuorateCertificateEnding'],
  'failures.md#what-works': ['QuorateFailingFast', 'QuorateFailingSlowly'],
  'failures.md#a-dead-member': ['QuorateMemberAway', 'QuorateHintsFilling'],
  'failures.md#a-slow-member': ['QuorateMemberSlow'],
  'monitoring.md#prometheus-and-grafana': ['QuorateGone'],
  'monitoring.md#readiness': ['QuorateNotReady'],
  'processes.md#replicas-and-hosts': ['QuorateReplicasShareHost'],
  'recover.md#a-lost-disk': ['QuorateFillingStuck'],
  'recover.md#a-lost-majority': ['QuorateSeveralMembersAway'],
  'recover.md#corrupt-and-lost-values': ['QuorateValuesUnreadable', 'QuorateValuesCorrupt'],
  'recover.md#lost-keys': ['QuorateDataLost'],
  'running.md#a-full-disk': ['QuorateDiskFilling'],
  'running.md#full-memory': ['QuorateMemoryFilling'],
  'running.md#overload': ['QuorateShedding'],
  'running.md#resource-limits': ['QuorateStorageFull'],
  'running.md#values-on-disk': ['QuorateCompactionBehind'],
  '../internals/clocks.md#one-clock-is-wrong': ['QuorateClockOff'],
  '../reference/cli.md#repair': ['QuorateNotCompared'],
  '../reference/limits.md#limits-that-fill-with-age': ['QuorateHistoryNearLimit'],
  '../specification/limits.md#redis-connections': ['QuorateRedisConnectionsRefused'],
  '../specification/operations.md#exits-and-signals': ['QuorateMemberRestarting'],
}

/** The placeholder for each template expression in an alert's annotations. */
const PLACEHOLDERS: Readonly<Record<string, string>> = {
  '$labels.node': 'NODE',
  '$labels.peer': 'NODE',
  '$labels.instance': 'ADDRESS',
  '$labels.limit': 'NAME',
  $value: 'X',
  '$value | humanize': 'X',
  '$value | humanize1024': 'X Mi',
  '$value | humanizePercentage': 'X%',
  '$value | humanizeDuration': 'DURATION',
}
/** A command with its flags, a flag, a metric, a URL or a query. Annotations are plain text, so they mark no code. */
const CODE = /quorate \w+(?: --[\w-]+| http\S+)*|docker service ps|--[\w-]+|quorate_[\w*]+|http:\S*\w|\?\w+=\w+/g

interface Alert {
  readonly alert: string
  readonly labels: { readonly severity: string }
  readonly annotations: { readonly summary: string; readonly do: string }
}

function linked(name: string, namesBySection: Readonly<Record<string, readonly string[]>>): string {
  const [section] = Object.entries(namesBySection).find(([, names]) => names.includes(name)) ?? []
  return section === undefined ? `\`${name}\`` : `[\`${name}\`](${section})`
}

function markdownOf(annotation: string): string {
  const text = annotation.replace(
    /\{\{ (.+?) \}\}/g,
    (_, expression: string) => PLACEHOLDERS[expression] ?? assert.fail(`add "${expression}" to PLACEHOLDERS`),
  )
  return text.replace(CODE, '`$&`')
}

function alertRows(): string[][] {
  const source = readFileSync(join(PROJECT_ROOT, 'scripts/deploy/monitoring/alerts.yml'), 'utf8')
  const { groups } = parse(source) as { groups: { rules: (Alert | { record: string })[] }[] } // promtool checks the form
  return groups
    .flatMap(({ rules }) => rules.filter((rule) => 'alert' in rule))
    .toSorted((a, b) => a.labels.severity.localeCompare(b.labels.severity) || a.alert.localeCompare(b.alert, 'en'))
    .map(({ alert, labels, annotations }) => [
      linked(alert, ALERTS_BY_SECTION),
      labels.severity,
      `${markdownOf(annotations.summary)}.`,
      markdownOf(annotations.do),
    ])
}

function pageWithTable(page: string, name: string, heads: string[], rows: string[][]): { path: string; text: string } {
  const lineOf = (cells: string[]): string => `| ${cells.join(' | ')} |`
  const table = [lineOf(heads), `${'|---'.repeat(heads.length)}|`, ...rows.map(lineOf)].join('\n')
  const path = join(PROJECT_ROOT, page)
  const text = readFileSync(path, 'utf8')
  const block = new RegExp(`(?<=<!-- generated ${name} -->\n)[^]*?(?=<!-- end -->)`)
  assert(block.test(text), `${page} lacks the line "<!-- generated ${name} -->"`)
  return { path, text: text.replace(block, () => `\n${table}\n\n`) }
}

/** Returns each page that has a generated table, with the text that it should have. */
export function generatedPages(): { path: string; text: string }[] {
  return [
    pageWithTable('docs/operations/runbooks.md', 'alerts', ['Alert', 'Severity', 'Meaning', 'Next step'], alertRows()),
  ]
}

if (import.meta.main) {
  readArguments({}, 'scripts/docs/manual-tables.ts')
  for (const { path, text } of generatedPages()) writeFileSync(path, text)
}
