// Records a release for the compatibility tests: data directories that it wrote, and snapshots of its public surface.

import { mkdirSync } from 'node:fs'
import { readArguments, refuse } from '../support/command-line.ts'
import { checkOut, featureLevelOf, resolveCommit, whyUnavailable } from './checkout.ts'
import { FIXTURE_KINDS, recordFixture } from './fixture.ts'
import { recordLossFixture } from './loss-fixture.ts'
import { recordPlacementFixture } from './placement-fixture.ts'
import { addRelease, recordingOf } from './releases.ts'
import { AREAS, Facts } from './surface/facts.ts'
import { observeOffline } from './surface/offline.ts'
import { addFacts, factsBroughtBy } from './surface/recorded.ts'
import { observeCluster } from './surface/running.ts'

/** A cluster's responses depend partly on timing, so only the facts that appear in every run are recorded. */
const CLUSTER_RUNS = 2
/**
 * Short-lived states that a slow machine shows in every run and a fast one never does. They are not recorded; the
 * OpenAPI facts cover these fields' values.
 */
const TRANSIENT = [
  /\.(status|state|step|reachableFrom) = (filling|leaving|switching|unknown|others)$/,
  /answer ?= ?"?(in-flight|failed)/,
  /\.(lastError|error): string$/,
  /\.secondsLeft: number$/,
  /\.failed\[\]/,
  /traffic[._]closed[._](?!broken|closing)/,
  /traffic\..*\.(nudge|level)/,
  /\.(warnings|unsynced)\[\]/,
  /^quorate hot-keys .*\.keys\[\]/,
]

const USAGE = `npx node scripts/release/record.ts <version> <commit> [--surface-only]

  version         the release's version, such as 1.2.0
  commit          the release: a commit or tag
  --surface-only  keep its recorded data directories, for example after adding a probe
`

const { values, positionals } = readArguments(
  { allowPositionals: true, options: { 'surface-only': { type: 'boolean', default: false } } },
  USAGE,
)
const [version = '', name, extra] = positionals
if (!/^\d+\.\d+\.\d+$/.test(version) || name === undefined || extra !== undefined)
  refuse('name the version and then the commit to record', USAGE)
const why = whyUnavailable(name)
if (why !== null) refuse(why, USAGE)
if (!values['surface-only'] && process.platform !== 'linux')
  refuse('recording data directories needs Linux, which serves all of 127.0.0.0/8 on the loopback interface', USAGE)

const commit = resolveCommit(name)
const folder = recordingOf(commit)
using release = checkOut(commit)
const featureLevel = featureLevelOf(release.main)
mkdirSync(folder, { recursive: true })

if (!values['surface-only']) {
  for (const kind of FIXTURE_KINDS) {
    console.error(`recording the data directories of "${kind.name}"`)
    await recordFixture(kind, release.main, folder)
  }
  if (featureLevel >= 6) await recordLossFixture(release.main, folder)
  if (featureLevel >= 9) await recordPlacementFixture(release.main, folder)
}

const offline = new Facts()
const runs = Array.from({ length: CLUSTER_RUNS }, () => new Facts())
const observeRuns = async (): Promise<void> => {
  for (const run of runs) await observeCluster(run, release.main)
}
console.error('observing commands, settings, the package and a running cluster')
await Promise.all([observeRuns(), observeOffline(offline, release.main)])
addRelease({ version, commit, featureLevel })
for (const area of AREAS) {
  const steady = (runs[0]?.of(area) ?? [])
    .filter((fact) => runs.every((run) => run.has(area, fact)))
    .filter((fact) => area === 'openapi' || !TRANSIENT.some((pattern) => pattern.test(fact)))
  const facts = [...new Set([...offline.of(area), ...steady])].sort()
  // A field's type implies that the field exists.
  const implied = new Set(facts.map((fact) => /^(.*): \w+$/.exec(fact)?.[1]))
  const lines = facts.filter((fact) => !implied.has(fact))
  addFacts(commit, area, lines)
  console.error(`${area}: ${lines.length} facts, of which ${factsBroughtBy(commit, area).length} are new in ${version}`)
}
console.error(`recorded in ${folder}; run "npm run format" and commit the result`)
