// The checks that every change must pass, cheapest first. Each is a command that runs in the project's root.

export interface Step {
  readonly name: string
  readonly command: readonly [string, ...string[]]
  /** A step that must pass first, because this one would only repeat its errors. */
  readonly needs?: string
}

export const STEPS: readonly Step[] = [
  { name: 'format', command: ['oxfmt', '--check'] },
  { name: 'imports', command: ['node', 'scripts/check/imports.ts'] },
  { name: 'banned', command: ['node', 'scripts/check/banned.ts'] },
  { name: 'links', command: ['vitest', 'run', '--config', 'test/vitest.config.ts', 'test/tooling/docs/links.test.ts'] },
  { name: 'types', command: ['tsc', '-p', 'tsconfig.json'] },
  { name: 'console-types', command: ['tsc', '-p', 'src/clients/console/tsconfig.json'] },
  {
    name: 'lint',
    command: ['oxlint', '--type-aware', '--deny-warnings', 'src', 'test', 'scripts', 'examples'],
    needs: 'types',
  },
]
