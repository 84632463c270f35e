// Installs Keyv's test suite into a temporary folder. It is not a development dependency, because it would bring the
// native module `sqlite3` and a second vitest into every clone, although it imports neither.

import { execFile } from 'node:child_process'
import { mkdtempDisposableSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { registryEnvironment } from '../../helpers/registry.ts'

const PACKAGES = ['@keyv/test-suite@2.1.2', 'keyv@^5.6.0']
const OPTIONS = ['--ignore-scripts', '--omit=optional', '--legacy-peer-deps', '--prefer-offline', '--no-audit']
/** An install is slow with a cold npm cache. */
const TIMEOUT_MS = 600_000

type RegisterTests = (vitest: object, keyv: object, createStore: () => object) => void
type KeyvSuite = Record<'default' | 'keyvIteratorTests', RegisterTests>

/** The suite loads some modules only during its tests, so the folder stays until `resources` is disposed. */
export async function loadKeyvSuite(resources: AsyncDisposableStack): Promise<KeyvSuite> {
  const folder = resources.use(mkdtempDisposableSync(join(tmpdir(), 'quorate-keyv-')))
  const args = ['install', '--prefix=.', ...OPTIONS, ...PACKAGES]
  const env = { ...process.env, ...registryEnvironment() }
  await promisify(execFile)('npm', args, { cwd: folder.path, env, timeout: TIMEOUT_MS })
  return createRequire(join(folder.path, 'package.json'))('@keyv/test-suite') as KeyvSuite
}
