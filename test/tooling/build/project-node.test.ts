// The script that chooses the project's Node, in a project of its own. A fake npm delivers a tarball, whose hash replaces
// the pinned ones, and a preload gives the script the version and the platform of another user's Node.

import { execFileSync, spawnSync } from 'node:child_process'
import { hash } from 'node:crypto'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { PROJECT } from '../../../scripts/check/process.ts'

const SCRIPT = 'scripts/build/project-node.js'
const WINDOWS = "Quorate's server does not support Windows; run it in WSL or in Docker.\n"

/** What the fake npm can deliver instead of a working binary, and the cause that the script then gives. */
const FAILURES = [
  ['a binary that does not run', 'does not run'],
  ['a tarball with another hash', 'does not match its pinned hash'],
  ['nothing', '(E404)'],
] as const
type Delivery = 'a working binary' | (typeof FAILURES)[number][0]

function preloadFor(version: string, platform: string, more: string = ''): string {
  const code = `
    Object.defineProperty(process, 'platform', { value: '${platform}' })
    Object.defineProperty(process.versions, 'node', { value: '${version}' })
    ${more}`
  return `--import=data:text/javascript,${encodeURIComponent(code)}`
}

function projectWith(delivery: Delivery, version: string, platform: string = 'linux') {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-project-')))
  onTestFinished(() => rmSync(root, { recursive: true }))
  for (const path of ['node_modules/typescript', 'scripts/build', 'package/bin'])
    mkdirSync(join(root, path), { recursive: true })
  writeFileSync(join(root, 'package.json'), '{ "type": "module" }')

  // A binary for another C library fails in the same way, because its loader is missing.
  const loader = delivery === 'a binary that does not run' ? '/missing/loader' : '/bin/sh'
  const binary = `#!${loader}\ncd '${root}' && touch ran && tail -n 1 asked | cut -d @ -f 2`
  writeFileSync(join(root, 'package/bin/node'), binary, { mode: 0o755 })
  execFileSync('tar', ['-czf', 'node.tgz', 'package'], { cwd: root })
  const digest = hash('sha512', readFileSync(join(root, 'node.tgz')), 'base64')
  const script = readFileSync(join(PROJECT, SCRIPT), 'utf8')
  const repinned = script.replaceAll(/(?<='sha512-)[^']+/g, digest)
  writeFileSync(join(root, SCRIPT), delivery === 'a tarball with another hash' ? script : repinned)

  const npm = `#!/bin/sh
    for spec; do :; done
    echo "$spec" >> '${root}/asked'
    ${delivery === 'nothing' ? "echo 'npm error code E404' >&2; exit 1" : ''}
    cp '${root}/node.tgz' "$(echo "$spec" | tr @ -).tgz"`
  writeFileSync(join(root, 'npm'), npm, { mode: 0o755 })
  const env = { PATH: `${root}${delimiter}${process.env['PATH']}` }
  const command = join(root, 'node_modules/.bin/node')
  const runWith = (flags: string[], ...args: string[]) =>
    spawnSync(process.execPath, [...flags, join(root, SCRIPT), ...args], { env, encoding: 'utf8' })
  return {
    root,
    command,
    runWith,
    run: (...args: string[]) => runWith([preloadFor(version, platform)], ...args),
    linked: () => (existsSync(command) ? realpathSync(command) : null),
    asked: () => (existsSync(join(root, 'asked')) ? readFileSync(join(root, 'asked'), 'utf8') : ''),
  }
}

test.for([
  ['24.4.0', 'linux'],
  ['26.0.0', 'darwin'],
  ['24.10.0', 'freebsd'],
] as const)("the user's Node %s on %s is linked, and nothing is downloaded", ([version, platform]) => {
  const project = projectWith('a working binary', version, platform)
  expect(project.run()).toMatchObject({ status: 0, stdout: '', stderr: '' })
  expect([project.linked(), project.asked()]).toEqual([realpathSync(process.execPath), ''])
})

test.for([
  ['20.19.0', 'linux'],
  ['22.19.0', 'darwin'],
  ['24.3.0', 'linux'],
] as const)('with Node %s on %s, the pinned version is downloaded once', ([version, platform]) => {
  const project = projectWith('a working binary', version, platform)
  expect(project.run()).toMatchObject({ status: 0, stdout: expect.stringContaining('installed Node 24') as string })
  expect(project.run()).toMatchObject({ status: 0, stdout: '', stderr: '' })
  expect(project.linked()).toContain(join(project.root, 'node_modules/.node'))
  expect(project.asked()).toMatch(new RegExp(String.raw`^node-\S*${platform}-\w+@24\.\d+\.\d+\n$`))
})

test('a new Node without support for TypeScript is not used', () => {
  const project = projectWith('a working binary', '26.0.0')
  expect(project.runWith([preloadFor('26.0.0', 'linux'), '--no-experimental-strip-types']).status).toBe(0)
  expect(project.linked()).toContain(join(project.root, 'node_modules/.node'))
})

test('an install that runs on the downloaded Node keeps the link relative, so that the clone can move', () => {
  const project = projectWith('a working binary', '20.19.0')
  project.run()
  expect(project.runWith([preloadFor('24.21.0', 'linux', `process.execPath = '${project.linked()}'`)]).status).toBe(0)
  expect(readlinkSync(project.command)).toBe('../.node/package/bin/node')
})

test.for(FAILURES)('if npm delivers %s, Node 24.0 still starts a cluster', ([delivery]) => {
  const project = projectWith(delivery, '24.0.0')
  expect(project.run()).toMatchObject({ status: 0, stderr: expect.stringContaining('tests need Node 24.4') as string })
  expect(project.linked()).toBe(realpathSync(process.execPath))
  expect(project.run('--start')).toMatchObject({ status: 0, stdout: '', stderr: '' })
})

test.for(FAILURES)(
  'if npm delivers %s to an older Node, the install warns and the start fails',
  ([delivery, cause]) => {
    const project = projectWith(delivery, '22.19.0')
    const stderr = expect.stringContaining(`${cause}.\nQuorate needs Node 24 or newer`) as string
    expect(project.run()).toMatchObject({ status: 0, stderr })
    expect(project.run('--start')).toMatchObject({ status: 1, stderr })
    expect(project.linked()).toBeNull()
    expect(['ran', 'node_modules/.node'].filter((path) => existsSync(join(project.root, path)))).toEqual([])
  },
)

test('on a system without a package, nothing is fetched', () => {
  const project = projectWith('a working binary', '22.19.0', 'freebsd')
  expect(project.run().stderr).toContain('no package has a binary for freebsd')
  expect(project.asked()).toBe('')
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
