// Test files run in forked processes. `suites.ts` divides them among the projects, and without
// `--project` all run. Paths on the command line select files: `npm run test:only -- test/core`.

import { globSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { defineConfig, type TestProjectInlineConfiguration, type ViteUserConfig } from 'vitest/config'
import { testSeed } from '../scripts/ci/seed.ts'
import {
  hasSteppedClock,
  ISOLATED_SUITES,
  MOCKING_SUITES,
  POLL_MS_MAX,
  QUICK_SUITES,
  QUIET_SUITES,
  RELEASE_SUITES,
  SHARING_SUITES,
  SLOW_SUITES,
  TEST_MS_MAX,
  WORKERS,
} from './suites.ts'

// A fresh seed is drawn here, so that all workers inherit the same one.
testSeed()

const root = resolve(import.meta.dirname, '..')
const quick = globSync(QUICK_SUITES, { cwd: root, exclude: [...SLOW_SUITES, ...RELEASE_SUITES] })
const release = globSync(RELEASE_SUITES, { cwd: root })
const quiet = globSync(QUIET_SUITES, { cwd: root })
const long = globSync('test/**/*.test.ts', { cwd: root, exclude: [...quick, ...release, ...quiet] })
const mocking = globSync(MOCKING_SUITES, { cwd: root })
const sharing = globSync(SHARING_SUITES, { cwd: root, exclude: [...ISOLATED_SUITES, ...mocking] })
// A process keeps its clock, so only files with the same clock can share one.
const { stepped = [], real = [] } = Object.groupBy(sharing, (file) => (hasSteppedClock(file) ? 'stepped' : 'real'))
const globalSetup = ['scripts/harness/bundled-command.ts']

/** Vite's module runner makes each use of an import a call of a getter, and keeps its modules out of the compile cache. */
const LOADED_BY_NODE = { experimental: { viteModuleRunner: false, nodeLoader: false } }

/** Divides a suite by how its files are run. */
function projectsOf(name: string, files: string[], setup: string[] = []): TestProjectInlineConfiguration[] {
  const among = (others: string[]): string[] => files.filter((file) => others.includes(file))
  return [
    { name, include: files, exclude: [...sharing, ...mocking], globalSetup: setup, ...LOADED_BY_NODE },
    { name: `${name}-mocking`, include: among(mocking) },
    { name: `${name}-shared`, include: among(real), isolate: false, ...LOADED_BY_NODE },
    { name: `${name}-shared-stepped`, include: among(stepped), isolate: false, ...LOADED_BY_NODE },
  ].map((test) => ({ extends: true, test }))
}

const config: ViteUserConfig = defineConfig({
  root,
  test: {
    projects: [
      ...projectsOf('quick', quick),
      ...projectsOf('long', long, globalSetup),
      { extends: true, test: { name: 'long-quiet', include: quiet, sequence: { groupOrder: 1 }, ...LOADED_BY_NODE } },
      ...projectsOf('release', release, globalSetup),
    ],
    globals: false,
    setupFiles: ['test/setup.ts'],
    fsModuleCache: true,
    env: { NODE_COMPILE_CACHE: join(root, 'node_modules/.cache/tests') },
    pool: 'forks',
    maxWorkers: WORKERS,
    reporters: ['default', './scripts/ci/skip-reporter.ts', './scripts/ci/seed-reporter.ts'],
    testTimeout: TEST_MS_MAX,
    hookTimeout: TEST_MS_MAX,
    expect: { poll: { timeout: POLL_MS_MAX } },
    restoreMocks: true,
    coverage: {
      provider: 'v8',
      include: ['src/**/*.ts', 'scripts/simulator/**/*.ts'],
      reporter: ['text-summary', 'html', 'json-summary'],
      reportsDirectory: 'coverage',
    },
  },
})

export default config
