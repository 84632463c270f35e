// A build that shares its version with a release would take that release's image tag, which a rollback needs.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { PROJECT_ROOT } from '../../../scripts/release/checkout.ts'
import { releaseOf, releases } from '../../../scripts/release/releases.ts'
import { FEATURE_LEVEL, FEATURE_LEVEL_MIN, LEVEL_OF, RELEASE_MIN } from '../../../src/core/feature-levels.ts'

const read = (file: string): string => readFileSync(join(PROJECT_ROOT, file), 'utf8')
const { version } = JSON.parse(read('package.json')) as { version: string }
const found = (file: string, pattern: RegExp) => [...read(file).matchAll(pattern)].map(([, text]) => text)

/** Compares by numbers, because as text 0.10.0 is below 0.9.0. A pre-release of a version is below that version. */
function isAbove(candidate: string, released: string): boolean {
  const [numbers = ''] = candidate.split(/[-+]/)
  return numbers.localeCompare(released, 'en', { numeric: true }) > 0
}

test.each([
  ['0.10.0', '0.9.0', true],
  ['0.9.0', '0.10.0', false],
  ['0.10.0', '0.1.0', true],
  ['0.10.0-rc.1', '0.10.0', false],
])('whether %s is above %s is %s', (candidate, released, expected) => {
  expect(isAbove(candidate, released)).toBe(expected)
})

test.each(releases())('the version is above that of release $version', (release) => {
  expect(isAbove(version, release.version), `raise the version ${version}`).toBe(true)
})

test('the releases are listed from the oldest, because the last one counts as the latest', () => {
  const versions = releases().map((release) => release.version)
  expect(versions).toEqual(versions.toSorted((a, b) => (isAbove(a, b) ? 1 : -1)))
})

test('this version runs beside the latest release and no older one', () => {
  const latest = releaseOf()
  expect([RELEASE_MIN, FEATURE_LEVEL_MIN], 'raise the minimum').toEqual([latest.version, latest.featureLevel])
})

test('no feature is checked that every peer has', () => {
  const alwaysTrue = Object.entries<number>(LEVEL_OF).filter(([, level]) => level <= FEATURE_LEVEL_MIN)
  expect(alwaysTrue, 'delete these with their checks').toEqual([])
})

test('the changelog and the table of formats list this version and every release', () => {
  const versions = [...releases().map((release) => release.version), version]
  expect(found('CHANGELOG.md', /^## (\S+)/gm)).toEqual(versions.toReversed())
  expect(found('docs/operations/upgrading.md', /^\| (\d+\.\d+\.\S+) \|/gm)).toEqual(versions)
})

test('the table of formats has the feature level of this version, and that and the commit of every release', () => {
  const rows = found('docs/operations/upgrading.md', /^(\| \d+\.\d+\.\S+ \|.*)/gm)
  for (const [index, { commit, featureLevel }] of releases().entries())
    expect(rows[index]).toMatch(new RegExp(`\\| \`${commit.slice(0, 7)}\` \\|.* ${featureLevel} \\|$`))
  expect(rows.at(-1)).toMatch(new RegExp(` ${FEATURE_LEVEL} \\|$`))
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
