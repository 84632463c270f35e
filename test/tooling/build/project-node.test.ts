// The script that chooses the project's Node, in a project of its own. A fake npm delivers a binary that runs,
// one that does not, or none, and a preload gives the script the version and the platform of another user's Node.

import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { PROJECT } from '../../../scripts/check/process.ts'

const SCRIPT = 'scripts/build/project-node.js'
const WINDOWS = "Quorate's server does not support Windows; run it in WSL or in Docker.\n"

/** Shell commands for the fake npm. `$binary` is where npm would put the binary, and `$version` what was asked for. */
const DELIVERIES = {
  'a working binary': String.raw`printf '#!/bin/sh\necho %s\n' "$version" > "$binary"; chmod +x "$binary"`,
  // A binary for another C library fails in the same way, because its loader is missing.
  'a binary that does not run': `echo '#!/missing/loader' > "$binary"; chmod +x "$binary"`,
  'no binary': `echo 'npm error code E404' >&2; exit 1`,
}
const FAILURES = ['a binary that does not run', 'no binary'] as const

function preloadFor(version: string, platform: string): string {
  const code = `
    Object.defineProperty(process, 'platform', { value: '${platform}' })
    Object.defineProperty(process.versions, 'node', { value: '${version}' })`
  return `--import=data:text/javascript,${encodeURIComponent(code)}`
}

function projectWith(delivery: keyof typeof DELIVERIES, version: string, platform: string = 'linux') {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-project-')))
  onTestFinished(() => rmSync(root, { recursive: true }))
  cpSync(join(PROJECT, SCRIPT), join(root, SCRIPT))
  writeFileSync(join(root, 'package.json'), '{ "type": "module" }')
  mkdirSync(join(root, 'node_modules/typescript'), { recursive: true })
  const npm = `#!/bin/sh
    for spec; do :; done
    echo "$spec" >> '${root}/asked'
    version=\${spec#*@} binary=node_modules/\${spec%@*}/bin/node
    mkdir -p "\${binary%/node}"
    ${DELIVERIES[delivery]}`
  writeFileSync(join(root, 'npm'), npm, { mode: 0o755 })
  const env = { PATH: `${root}${delimiter}${process.env['PATH']}` }
  const command = join(root, 'node_modules/.bin/node')
  return {
    root,
    run: (...args: string[]) =>
      spawnSync(process.execPath, [preloadFor(version, platform), join(root, SCRIPT), ...args], {
        env,
        encoding: 'utf8',
      }),
    linked: () => (existsSync(command) ? realpathSync(command) : null),
    asked: () => (existsSync(join(root, 'asked')) ? readFileSync(join(root, 'asked'), 'utf8') : ''),
  }
}

test.for(['20.19.0', '26.1.0'])("with Node %s, the project's version is installed once if it runs", (version) => {
  const project = projectWith('a working binary', version)
  for (let time = 0; time < 2; time++) expect(project.run()).toMatchObject({ status: 0, stdout: '', stderr: '' })
  expect(project.linked()).toContain(join(project.root, 'node_modules/.node'))
  expect(project.asked()).toMatch(/^node-linux-\w+@24\.\d+\.\d+\n$/)
})

test.for(FAILURES)("with %s, the user's Node 24 is used", (delivery) => {
  const project = projectWith(delivery, '24.0.0')
  expect(project.run()).toMatchObject({ status: 0, stdout: expect.stringContaining('uses your Node 24.0.0') as string })
  expect(project.linked()).toBe(realpathSync(process.execPath))
  expect(project.run('--start')).toMatchObject({ status: 0, stdout: '', stderr: '' })
})

test.for(FAILURES)('with %s and an older Node, the install warns and the start fails', (delivery) => {
  const project = projectWith(delivery, '22.19.0')
  const stderr = expect.stringContaining('needs Node 24 or newer, and yours is 22.19.0') as string
  expect(project.run()).toMatchObject({ status: 0, stderr })
  expect(project.run('--start')).toMatchObject({ status: 1, stderr })
  expect(project.linked()).toBeNull()
})

test("on a system without a package, the user's Node is used and nothing is fetched", () => {
  const project = projectWith('a working binary', '24.0.0', 'freebsd')
  expect(project.run().status).toBe(0)
  expect([project.linked(), project.asked()]).toEqual([realpathSync(process.execPath), ''])
})

test('an install without the development tools leaves Node to the first start', () => {
  const project = projectWith('a working binary', '20.19.0')
  rmSync(join(project.root, 'node_modules/typescript'), { recursive: true })
  expect([project.run().status, project.linked()]).toEqual([0, null])
  expect(project.run('--start').status).toBe(0)
  expect(project.linked()).toContain('node_modules/.node')
})

test('on Windows the install succeeds, and the start fails with a sentence that names WSL and Docker', () => {
  const project = projectWith('a working binary', '24.0.0', 'win32')
  expect(project.run()).toMatchObject({ status: 0, stderr: WINDOWS })
  expect(project.run('--start')).toMatchObject({ status: 1, stderr: WINDOWS })
  expect(project.asked()).toBe('')
})

test.for([
  ['start', WINDOWS],
  ['dev', WINDOWS],
  ['get', ''],
] as const)('on Windows, only the commands that run nodes print that sentence: %s', ([command, stderr]) => {
  const flags = [preloadFor(process.versions.node, 'win32'), '--disable-warning=ExperimentalWarning']
  const args = [...flags, join(PROJECT, 'src/main.ts'), command, '--help']
  expect(spawnSync(process.execPath, args, { env: {}, encoding: 'utf8' })).toMatchObject({ status: 0, stderr })
})

test('npm runs the script, and no dependency puts a node on the path', () => {
  const read = (file: string): unknown => JSON.parse(readFileSync(join(PROJECT, file), 'utf8'))
  expect(read('package.json')).toMatchObject({
    scripts: { preprepare: `node ${SCRIPT}`, prestart: `node ${SCRIPT} --start` },
  })
  const { packages } = read('package-lock.json') as { packages: Record<string, { bin?: object }> }
  expect(Object.keys(packages).filter((name) => 'node' in (packages[name]?.bin ?? {}))).toEqual([])
})
