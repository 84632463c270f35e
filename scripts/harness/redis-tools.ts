// Finds Redis's own programs and redis-py: those that `.ci/run` has unpacked, or else installed ones.

import { execFile, spawnSync } from 'node:child_process'
import { globSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'

const ROOT = join(import.meta.dirname, '../../node_modules/.cache/redis')

function prepended(name: string, directories: readonly string[]): string {
  return [...directories, process.env[name]].filter(Boolean).join(delimiter)
}

export const TOOLS_ENV: NodeJS.ProcessEnv = {
  ...process.env,
  PATH: prepended('PATH', [join(ROOT, 'usr/bin')]),
  LD_LIBRARY_PATH: prepended('LD_LIBRARY_PATH', globSync(join(ROOT, 'usr/lib/*-linux-*'))),
  PYTHONPATH: prepended('PYTHONPATH', [join(ROOT, 'usr/lib/python3/dist-packages')]),
}

/** What the program prints, or null if it is missing or fails. */
export function probe(program: string, ...args: string[]): string | null {
  const { status, stdout } = spawnSync(program, args, { env: TOOLS_ENV, encoding: 'utf8' })
  return status === 0 ? stdout : null
}

/** Rejects unless the program exits with status 0. */
export function run(program: string, ...args: string[]): Promise<{ stdout: string; stderr: string }> {
  return promisify(execFile)(program, args, { env: TOOLS_ENV })
}

export const NO_REDIS_PY = 'redis-py is not installed (Debian, Ubuntu: package python3-redis)'

/** A Python that can import redis-py. */
export function findPython(): string | undefined {
  return ['python3', '/usr/bin/python3'].find((program) => probe(program, '-c', 'import redis') !== null)
}
