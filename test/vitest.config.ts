// Test files run in forked processes, two at a time. They form two projects, `quick` and `long` (see `suites.ts`);
// without `--project` both run. Paths on the command line select files: `npm run test:only -- test/core`.

import { resolve } from 'node:path'
import { defineConfig, type ViteUserConfig } from 'vitest/config'
import { LONG_SUITES } from './suites.ts'

const config: ViteUserConfig = defineConfig({
  root: resolve(import.meta.dirname, '..'),
  test: {
    projects: [
      { extends: true, test: { name: 'quick', include: ['test/**/*.test.ts'], exclude: [...LONG_SUITES] } },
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
