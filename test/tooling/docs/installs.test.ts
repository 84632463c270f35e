// What the manual tells its reader to install is enough for the steps that follow.

import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import manifest from '../../../package.json' with { type: 'json' }
import { PROJECT } from '../../../scripts/check/process.ts'
import { freeBasePort } from '../../../scripts/harness/ports.ts'

/** Every Debian has these, because apt itself needs them. */
const BASE_LIBRARIES = ['libc', 'libdl', 'libgcc_s', 'libm', 'libpthread', 'libstdc++']
const IS_OFFICIAL_LINUX_BUILD =
  process.platform === 'linux' && !Object.entries(process.config.variables).some(isSharedLibrarySetting)

function isSharedLibrarySetting([name, value]: [string, unknown]): boolean {
  return name.startsWith('node_shared') && value === true
}

const read = (page: string): string => readFileSync(join(PROJECT, 'docs', page), 'utf8')

test.runIf(IS_OFFICIAL_LINUX_BUILD)('the production guide installs every library that Node links', () => {
  const { stdout } = spawnSync('ldd', [process.execPath], { encoding: 'utf8' })
  const libraries = [...stdout.matchAll(/^\s*(lib\S+)\.so\.(\d+) =>/gm)]
  expect(libraries.map(([, name]) => name)).toContain('libc')
  // Debian names a library's package after the library and its version.
  const needed = libraries.flatMap(([, name = '', version]) =>
    BASE_LIBRARIES.includes(name) ? [] : `${name}${version}`,
  )
  const installed = /apt-get install -y (.*)/.exec(read('operations/production.md'))?.[1]?.split(' ')
  expect(installed).toEqual(expect.arrayContaining(needed))
})

test.for([
  [5, 'keyv5'],
  [6, 'keyv'],
] as const)('with Keyv %i, the cache example goes on while the cluster is down', async ([, keyv]) => {
  const [, example = ''] = /^## Keyv and cache-manager\n.*?^```ts\n(.*?)^```/ms.exec(read('guides/adapters.md')) ?? []
  const closedPort = await freeBasePort(1)
  const program = example
    .replace("from 'keyv'", `from '${keyv}'`)
    .replace(':7480', `:${closedPort}`)
    .replace(/^await createCache.*/m, 'console.log($&)')
  const args = ['--conditions=quorate-source', '--input-type=module-typescript', '--eval']
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [...args, `const render = (page) => \`page \${page}\`\n${program}`],
    { cwd: PROJECT, encoding: 'utf8' },
  )
  expect({ status, stdout }, stderr).toEqual({ status: 0, stdout: 'page about\n' })
  expect(stderr).toContain('The cache failed')
})

test('installing a clone only builds it, so its scripts run on whichever Node is on the path', () => {
  const hooks = Object.entries(manifest.scripts).filter(([name]) => /^(pre|post)?(install|prepare)$/.test(name))
  expect(hooks).toEqual([['prepare', manifest.scripts.build]])
})
