// Turns a Prometheus scrape into facts: names, types, label sets, and the label values that dashboards and alerts
// select by.

import type { Facts } from './facts.ts'

const SELECTED_LABELS = new Set(['method', 'route', 'class', 'le'])

export function addMetrics(facts: Facts, scrape: string): void {
  for (const line of scrape.split('\n')) {
    const [, family, type] = /^# TYPE (\S+) (\S+)/.exec(line) ?? []
    if (family !== undefined) facts.add('metrics', `${family} is a ${type}`)
    // The series of the runtime's own metrics depend on what the process is doing at that moment.
    const [, name, labelText = ''] = /^(quorate_\w+)(?:\{(.*)\})? /.exec(line) ?? []
    if (name === undefined) continue
    const labels = [...labelText.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)].map(([, label = '', value]) => ({
      label,
      value,
    }))
    const names = labels.map(({ label }) => label).sort()
    facts.add('metrics', `${name}{${names.join()}}`)
    for (const { label, value } of labels)
      if (SELECTED_LABELS.has(label)) facts.add('metrics', `${name} has ${label}="${value}"`)
  }
}
