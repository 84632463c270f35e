// The working tree installs from a git URL and from `npm pack`, and the installed command works outside the checkout.

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { afterAll, beforeAll, it } from 'vitest'
import { freeBasePort } from '../../scripts/torture/ports.ts'
import { until } from '../../scripts/torture/waiting.ts'

const ROOT = resolve(import.meta.dirname, '../..')
const NOT_COPIED = ['.git', 'node_modules', 'dist', 'coverage', '.quorate', 'test']
/** A git install fetches the development dependencies too, which is slow with a cold npm cache. */
const TIMEOUT_MS = 600_000

const folder = mkdtempSync(join(tmpdir(), 'quorate-package-'))
const source = join(folder, 'source')

/**
 * A user's environment: this Node, nothing of the checkout on the path, and nothing of the npm or git that started the
 * tests.
 */
const env = {
  ...Object.fromEntries(
    Object.entries(process.env).filter(
      ([name]) => !/^(npm_(?!config_)|npm_config_local_prefix|GIT_|QUORATE_)/.test(name),
    ),
  ),
  PATH: [
    dirname(process.execPath),
    ...(process.env['PATH'] ?? '').split(delimiter).filter((path) => !path.startsWith(ROOT)),
  ].join(delimiter),
  npm_config_prefer_offline: 'true',
  npm_config_audit: 'false',
  npm_config_fund: 'false',
  npm_config_update_notifier: 'false',
}

async function run(cwd: string, program: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(program, args, { cwd, env, timeout: TIMEOUT_MS })).stdout
}

beforeAll(async () => {
  for (const name of readdirSync(ROOT))
    if (!NOT_COPIED.includes(name)) cpSync(join(ROOT, name), join(source, name), { recursive: true })
  await run(source, 'git', 'init', '--quiet')
  await run(source, 'git', 'add', '--all')
  const config = ['user.name=test', 'user.email=test@example.invalid', 'commit.gpgsign=false'].flatMap((one) => [
    '-c',
    one,
  ])
  await run(source, 'git', ...config, 'commit', '--quiet', '--message', 'Working tree')
})

afterAll(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }), 120_000)

const SPECIFIERS = {
  git: async () => `git+${pathToFileURL(source).href}`,
  async tarball() {
    symlinkSync(join(ROOT, 'node_modules'), join(source, 'node_modules'))
    const output = await run(source, 'npm', 'pack', '--pack-destination', folder)
    return join(folder, output.trim().split('\n').at(-1) ?? '')
  },
}

it.concurrent.for(Object.entries(SPECIFIERS))(
  'installs from %s, and runs dev, put, get and bench',
  { timeout: TIMEOUT_MS },
  async ([name, specifier], { expect }) => {
    const project = join(folder, name)
    mkdirSync(project)
    writeFileSync(join(project, 'package.json'), '{ "private": true }')
    await run(project, 'npm', 'install', await specifier())
    for (const part of ['src', 'scripts']) expect(existsSync(join(project, 'node_modules/quorate', part))).toBe(false)
    const command = join(project, 'node_modules/.bin/quorate')
    const quorate = (...args: string[]): Promise<string> => run(project, command, ...args)

    const help = await quorate('--help')
    expect(help).toContain('  bench')
    expect(help + (await quorate('bench', '--help'))).not.toMatch(/simulate|clone|repository/)
    await expect(quorate('simulat')).rejects.toMatchObject({
      stderr: expect.not.stringContaining('simulate') as string,
    })

    const port = await freeBasePort(2)
    const dev = spawn(command, ['dev', '--nodes', '2', '--base-port', String(port)], { cwd: project, env })
    const exited = once(dev, 'exit')
    let output = ''
    for (const stream of [dev.stdout, dev.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()))
    try {
      await until(
        () => output,
        () => output.includes('Ctrl-C') || dev.exitCode !== null,
        90_000,
      )
      expect(dev.exitCode, output).toBeNull()
      const [first, second] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${port + 10}`]
      await quorate('put', 'b', 'k', 'installed', '--url', first)
      expect(await quorate('get', 'b', 'k', '--url', second)).toBe('installed')

      const load = ['--duration', '1s', '--concurrency', '4', '--keys', '8', '--bucket', 'b', '--json']
      const report = JSON.parse(await quorate('bench', '--url', `${first},${second}`, ...load)) as Record<
        string,
        { succeeded: number }
      >
      expect(report).toMatchObject({ reads: { failed: 0 }, writes: { failed: 0 } })
      expect((report['reads']?.succeeded ?? 0) + (report['writes']?.succeeded ?? 0)).toBeGreaterThan(0)
      expect(await quorate('keys', 'b', '--url', first)).toBe('k\n')
    } finally {
      dev.kill('SIGTERM')
      await exited
    }
    expect(dev.exitCode, output).toBe(0)
  },
)
