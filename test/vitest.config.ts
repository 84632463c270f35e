// Test files run in forked processes. `suites.ts` divides them among the projects, and without
// `--project` all run. Paths on the command line select files: `npm run test:only -- test/core`.

import { globSync } from 'node:fs'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { defineConfig, type ViteUserConfig } from 'vitest/config'
import { testSeed } from '../scripts/ci/seed.ts'
import { MUTATED_SOURCES } from '../scripts/mutants/mutant.ts'
import {
  ISOLATED_SUITES,
  QUICK_SUITES,
  QUIET_SUITES,
  RELEASE_SUITES,
  SHARING_SUITES,
  SLOW_SUITES,
  WORKERS,
} from './suites.ts'

// A fresh seed is drawn here, so that all workers inherit the same one.
testSeed()

const root = resolve(import.meta.dirname, '..')
const quick = globSync(QUICK_SUITES, { cwd: root, exclude: SLOW_SUITES })
const release = globSync(RELEASE_SUITES, { cwd: root })
const quiet = globSync(QUIET_SUITES, { cwd: root })
const long = globSync('test/**/*.test.ts', { cwd: root, exclude: [...quick, ...release, ...quiet] })
const sharing = globSync(SHARING_SUITES, { cwd: root, exclude: ISOLATED_SUITES })
const isSharing = (file: string): boolean => sharing.includes(file)
const globalSetup = ['scripts/harness/bundled-command.ts']

const config: ViteUserConfig = defineConfig({
  root,
  plugins: [{ name: 'mutant', enforce: 'pre', load: (file) => MUTATED_SOURCES.get(pathToFileURL(file).href) }],
  test: {
    projects: [
      { extends: true, test: { name: 'quick', include: quick, exclude: sharing } },
      { extends: true, test: { name: 'quick-shared', include: quick.filter(isSharing), isolate: false } },
      { extends: true, test: { name: 'long', include: long, exclude: sharing, globalSetup } },
      { extends: true, test: { name: 'long-shared', include: long.filter(isSharing), isolate: false } },
      { extends: true, test: { name: 'long-quiet', include: quiet, sequence: { groupOrder: 1 } } },
      { extends: true, test: { name: 'release', include: release, exclude: sharing, globalSetup } },
      { extends: true, test: { name: 'release-shared', include: release.filter(isSharing), isolate: false } },
    ],
    globals: false,
    setupFiles: ['test/setup.ts'],
    // The cache knows a module by its file, which a mutant does not change.
    fsModuleCache: MUTATED_SOURCES.size === 0,
    pool: 'forks',
    maxWorkers: WORKERS,
    reporters: ['default', './scripts/ci/skip-reporter.ts', './scripts/ci/seed-reporter.ts'],
    testTimeout: 60_000,
    hookTimeout: 60_000,
    // The default of one second is shorter than a stall of a busy machine. `vi.waitFor` has no such setting.
    expect: { poll: { timeout: 30_000 } },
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
