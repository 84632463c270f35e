// A build that shares its version with a release would take that release's image tag, which a rollback needs.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { PROJECT_ROOT } from '../../../scripts/release/checkout.ts'
import { releases } from '../../../scripts/release/releases.ts'

const read = (file: string): string => readFileSync(join(PROJECT_ROOT, file), 'utf8')
const { version } = JSON.parse(read('package.json')) as { version: string }
const found = (file: string, pattern: RegExp) => [...read(file).matchAll(pattern)].map(([, text]) => text)

test.each(releases())('the version is above that of release $version', (release) => {
  // A pre-release of a version is below that version.
  const [numbers = ''] = version.split(/[-+]/)
  expect(numbers.localeCompare(release.version, 'en', { numeric: true }), `raise the version ${version}`).toBe(1)
})

test('the changelog and the table of formats list this version and every release', () => {
  const versions = [...releases().map((release) => release.version), version]
  expect(found('CHANGELOG.md', /^## (\S+)/gm)).toEqual(versions.toReversed())
  expect(found('docs/operations/upgrading.md', /^\| (\d+\.\d+\.\S+) \|/gm)).toEqual(versions)
})

test('the table of formats has the commit and the feature level of every release', () => {
  const rows = found('docs/operations/upgrading.md', /^(\| \d+\.\d+\.\S+ \|.*)/gm)
  for (const [index, { commit, featureLevel }] of releases().entries())
    expect(rows[index]).toMatch(new RegExp(`\\| \`${commit.slice(0, 7)}\` \\|.* ${featureLevel} \\|$`))
})

test.each([
  ['package-lock.json', /"name": "quorate",\s+"version": "(.+)"/g],
  ['Dockerfile', /\bquorate:(\d[\w.-]*\w)/g],
  ['scripts/deploy/compose.yml', /-quorate:(.+)\}/g],
  ['scripts/deploy/swarm/stack.yml', /-quorate:(.+)\}/g],
  ['docs/operations/swarm.md', /(?:-t |`)quorate:(\d[\w.-]*\w)(?: \.|` \|)/g],
  ['scripts/deploy/helm/quorate/Chart.yaml', /^(?:version|appVersion): (.+)/gm],
  ['docs/operations/production.md', /quorate-(\S+)\.tgz/g],
  ['docs/guides/installing.md', /quorate-(\S+)\.tgz/g],
])('%s has the version', (file, pattern) => {
  expect(new Set(found(file, pattern))).toEqual(new Set([version]))
})
