// Records a release for the compatibility tests: data directories that it wrote, and the facts of its public surface. A
// fixture that exists is never written again.

import { existsSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { readArguments, refuse } from '../support/command-line.ts'
import { recordArchiveFixture } from './archive-fixture.ts'
import { recordCancellationFixture } from './cancellation-fixture.ts'
import { recordJoinFixture, recordReplacementFixture } from './change-fixtures.ts'
import { checkOut, featureLevelOf, resolveCommit, whyUnavailable } from './checkout.ts'
import { FIXTURE_KINDS, recordFixture } from './fixture.ts'
import { recordLossFixture } from './loss-fixture.ts'
import { recordPlacementFixture } from './placement-fixture.ts'
import { addRelease, recordingOf, releaseOf, releases } from './releases.ts'
import { AREAS, Facts } from './surface/facts.ts'
import { observeOffline } from './surface/offline.ts'
import { replaceFacts } from './surface/recorded.ts'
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
  /callers.*\.callers\[\]/,
]

interface Recorder {
  /** It writes `<name>.json` last. */
  readonly name: string
  readonly featureLevelMin: number
  readonly record: (main: string, folder: string) => Promise<void>
}

const RECORDERS: readonly Recorder[] = [
  ...FIXTURE_KINDS.map((kind): Recorder => ({
    name: kind.name,
    featureLevelMin: 0,
    record: (main, folder) => recordFixture(kind, main, folder),
  })),
  { name: 'replacement', featureLevelMin: 0, record: recordReplacementFixture },
  { name: 'join', featureLevelMin: 0, record: recordJoinFixture },
  { name: 'loss', featureLevelMin: 6, record: recordLossFixture },
  { name: 'placement', featureLevelMin: 9, record: recordPlacementFixture },
  { name: 'archive', featureLevelMin: 11, record: recordArchiveFixture },
  { name: 'cancellation', featureLevelMin: 11, record: recordCancellationFixture },
]

const USAGE = `node scripts/release/record.ts <version> <commit>
node scripts/release/record.ts --missing

  version    the version of a new release or of the latest, such as 1.2.0
  commit     that release: a commit or tag
  --missing  only write the fixtures that the recorded releases lack
`

const { values, positionals } = readArguments(
  { allowPositionals: true, options: { missing: { type: 'boolean', default: false } } },
  USAGE,
)
if (values.missing) {
  for (const { commit } of releases()) {
    using release = checkOut(commit)
    await recordMissingFixtures(release.main, recordingOf(commit))
  }
} else {
  const [version = '', name, extra] = positionals
  if (!/^\d+\.\d+\.\d+$/.test(version) || name === undefined || extra !== undefined)
    refuse('name the version and then the commit to record', USAGE)
  if (version.localeCompare(releaseOf().version, 'en', { numeric: true }) < 0)
    refuse(`${version} is not the latest release, so its surface is not kept; use --missing for its fixtures`, USAGE)
  const why = whyUnavailable(name)
  if (why !== null) refuse(why, USAGE)
  const commit = resolveCommit(name)
  using release = checkOut(commit)
  await recordMissingFixtures(release.main, recordingOf(commit))
  await recordSurface(release.main)
  addRelease({ version, commit, featureLevel: featureLevelOf(release.main) })
}
console.error('run "npm run format" and commit the result')

async function recordMissingFixtures(main: string, folder: string): Promise<void> {
  mkdirSync(folder, { recursive: true })
  for (const { name, featureLevelMin, record } of RECORDERS) {
    if (featureLevelOf(main) < featureLevelMin || existsSync(join(folder, `${name}.json`))) continue
    if (process.platform !== 'linux')
      refuse('recording data directories needs Linux, which serves all of 127.0.0.0/8 on the loopback interface', USAGE)
    console.error(`recording ${join(folder, name)}`)
    await record(main, folder)
  }
}

async function recordSurface(main: string): Promise<void> {
  const offline = new Facts()
  const runs = Array.from({ length: CLUSTER_RUNS }, () => new Facts())
  const observeRuns = async (): Promise<void> => {
    for (const run of runs) await observeCluster(run, main)
  }
  console.error('observing commands, settings, the package and a running cluster')
  await Promise.all([observeRuns(), observeOffline(offline, main)])
  for (const area of AREAS) {
    const steady = (runs[0]?.of(area) ?? [])
      .filter((fact) => runs.every((run) => run.has(area, fact)))
      .filter((fact) => area === 'openapi' || !TRANSIENT.some((pattern) => pattern.test(fact)))
    const facts = [...new Set([...offline.of(area), ...steady])].sort()
    // A field's type implies that the field exists.
    const implied = new Set(facts.map((fact) => /^(.*): \w+$/.exec(fact)?.[1]))
    const lines = facts.filter((fact) => !implied.has(fact))
    replaceFacts(area, lines)
    console.error(`${area}: ${lines.length} facts`)
  }
}
