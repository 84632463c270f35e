// Test files run in forked processes, two at a time. `suites.ts` divides them among the projects, and without
// `--project` all run. Paths on the command line select files: `npm run test:only -- test/core`.

import { globSync } from 'node:fs'
import { resolve } from 'node:path'
import { defineConfig, type ViteUserConfig } from 'vitest/config'
import { ISOLATED_SUITES, LONG_SUITES, SHARING_SUITES } from './suites.ts'

const root = resolve(import.meta.dirname, '..')
const sharing = globSync(SHARING_SUITES, { cwd: root, exclude: [...LONG_SUITES, ...ISOLATED_SUITES] })

const config: ViteUserConfig = defineConfig({
  root,
  test: {
    projects: [
      { extends: true, test: { name: 'quick', include: ['test/**/*.test.ts'], exclude: [...LONG_SUITES, ...sharing] } },
      { extends: true, test: { name: 'quick-shared', include: sharing, isolate: false } },
      // Real processes on a busy machine can miss a deadline, so a test that timed out gets a second try. A failed
      // assertion never does.
      {
        extends: true,
        test: { name: 'long', include: [...LONG_SUITES], retry: { count: 1, condition: /timed out/i } },
      },
    ],
    globals: false,
    pool: 'forks',
    maxWorkers: 2,
    testTimeout: 30_000,
    hookTimeout: 30_000,
    restoreMocks: true,
    coverage: {
      provider: 'v8',
      include: ['src/**/*.ts'],
      reporter: ['text-summary', 'html', 'json-summary'],
      reportsDirectory: 'coverage',
    },
  },
})

export default config
