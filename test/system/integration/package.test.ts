// The working tree installs from `npm pack`, and the installed command and entry points work outside the checkout.
// `scripts/ci/installers` tries git URLs and the other package managers.

import { execFile, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { publint } from 'publint'
import { build } from 'rolldown'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import manifest from '../../../package.json' with { type: 'json' }
import { lendDependencies } from '../../../scripts/ci/installers/sources.ts'
import { freeBasePort } from '../../../scripts/harness/ports.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { linksOf } from '../../tooling/docs/markdown.ts'
import { registryEnvironment } from '../../helpers/registry.ts'
import { IS_RELEASE } from '../../suites.ts'
import {
  EVERY_ENTRY_POINT,
  EXPRESS_APP,
  LOADED_FILES,
  MIXED_FORMATS,
  TEST_FILE,
  WITH_FRAMEWORKS,
} from './package-programs.ts'

const ROOT = resolve(import.meta.dirname, '../../..')
const NOT_COPIED = ['.git', 'node_modules', 'dist', 'coverage', '.release-check', 'test']
/** An install is slow with a cold npm cache. */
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
      ([name]) => !/^(npm_(?!config_)|npm_config_local_prefix|GIT_|NODE_OPTIONS|QUORATE_)/.test(name),
    ),
  ),
  PATH: [
    dirname(process.execPath),
    ...(process.env['PATH'] ?? '').split(delimiter).filter((path) => !path.startsWith(ROOT)),
  ].join(delimiter),
  NODE_COMPILE_CACHE: join(folder, 'compiled'),
  ...registryEnvironment(),
  npm_config_prefer_offline: 'true',
  npm_config_audit: 'false',
  npm_config_fund: 'false',
  npm_config_update_notifier: 'false',
}

async function run(cwd: string, program: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(program, args, { cwd, env, timeout: TIMEOUT_MS })).stdout
}

let tarball: string
/** The project that has installed the tarball. */
let project: string

beforeAll(async () => {
  for (const name of readdirSync(ROOT))
    if (!NOT_COPIED.includes(name) && !name.startsWith('.quorate'))
      cpSync(join(ROOT, name), join(source, name), { recursive: true })
  lendDependencies(source)
  const output = await run(source, 'npm', 'pack', '--pack-destination', folder)
  tarball = join(folder, output.trim().split('\n').at(-1) ?? '')
  project = await newProject('tarball', tarball)
}, TIMEOUT_MS)

afterAll(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }))

async function newProject(name: string, ...packages: string[]): Promise<string> {
  const project = join(folder, name)
  mkdirSync(project)
  writeFileSync(join(project, 'package.json'), JSON.stringify({ name, version: '1.0.0', private: true }))
  await run(project, 'npm', 'install', ...packages)
  return project
}

/** Resolves with the executable. The name of its package follows this pattern only on Linux. */
async function installNode(version: string): Promise<string> {
  const binaries = `node-linux-${process.arch}`
  const project = await newProject(`node-${version}`, `${binaries}@${version}`)
  return join(project, 'node_modules', binaries, 'bin/node')
}

it('installs, and runs dev, put, get and bench', { timeout: TIMEOUT_MS }, async () => {
  expect(existsSync(join(project, 'node_modules/quorate/src'))).toBe(false)
  expect(readdirSync(join(project, 'node_modules/quorate/scripts'))).toEqual(['deploy'])
  const command = join(project, 'node_modules/.bin/quorate')
  const quorate = (...args: string[]): Promise<string> => run(project, command, ...args)

  const help = await quorate('--help')
  expect(help).toContain('  bench')
  expect(help + (await quorate('bench', '--help'))).not.toMatch(/clone|repository/)
  expect(await quorate('completion', 'bash')).toContain("'quorate simulate --merge') offer=files")

  const port = await freeBasePort(2)
  const flags = ['--nodes', '2', '--base-port', String(port), '--', ...SLOW_FAILURE_DETECTION]
  const dev = spawn(command, ['dev', ...flags], { cwd: project, env })
  const exited = once(dev, 'exit')
  let output = ''
  for (const stream of [dev.stdout, dev.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()))
  try {
    await until(
      () => output,
      () => output.includes('Ctrl-C') || dev.exitCode !== null,
    )
    expect(dev.exitCode, output).toBeNull()
    const [first, second] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${port + 10}`]
    for (const page of ['console', 'docs']) {
      const script = /<script defer src="([^"]+)"/.exec(await (await fetch(`${first}/${page}`)).text())?.[1]
      expect((await (await fetch(`${first}/${script}`)).text()).length).toBeGreaterThan(100_000)
    }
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
})

describe('the libraries of the installed package', { timeout: TIMEOUT_MS }, () => {
  interface Component {
    readonly name: string
    readonly version: string
    readonly purl: string
    readonly components: readonly Component[]
  }
  const dist = (path: string): string => join(project, 'node_modules/quorate/dist', path)
  const namesIn = ({ components }: Component): string[] => components.map(({ name }) => name)

  it('need no install script from the registry, which pnpm would refuse', () => {
    const { packages } = JSON.parse(readFileSync(join(project, 'package-lock.json'), 'utf8')) as {
      packages: Record<string, { hasInstallScript?: true; inBundle?: true }>
    }
    expect(Object.entries(packages).filter(([, locked]) => locked.hasInstallScript && !locked.inBundle)).toEqual([])
  })

  it('leave a lock file that npm ci accepts', async () => {
    await expect(run(project, 'npm', 'ci', '--dry-run')).resolves.toBeDefined()
  })

  it('are known to npm, and none is copied into the command', async () => {
    const bill = await run(project, 'npm', 'sbom', '--sbom-format=cyclonedx')
    const expected = ['fastify', 'undici', 'msgpackr', 'pino', ...Object.keys(manifest.dependencies)]
    expect(namesIn(JSON.parse(bill) as Component)).toEqual(expect.arrayContaining(expected))
    const maps = globSync(dist('bundle/*.map')).map((file) => readFileSync(file, 'utf8'))
    const sources = maps.flatMap((map) => (JSON.parse(map) as { sources: string[] }).sources)
    expect(sources.length).toBeGreaterThan(100)
    expect(sources.filter((file) => file.includes('node_modules'))).toEqual([])
  })

  it('are in its own bill of materials, with their notices, if they are copied', () => {
    const bill = JSON.parse(readFileSync(dist('sbom.cdx.json'), 'utf8')) as Component
    const notices = readFileSync(dist('licences.txt'), 'utf8')
    const original = (...path: string[]): string => readFileSync(join(ROOT, 'node_modules', ...path), 'utf8')
    expect(namesIn(bill)).toEqual(['msgpackr', 'preact', 'structured-headers', 'swagger-ui-dist', 'uplot'])
    for (const { name, purl } of bill.components) {
      const { version } = JSON.parse(original(name, 'package.json')) as Component
      expect(purl).toBe(`pkg:npm/${name}@${version}`)
      expect(notices).toContain(original(name, 'LICENSE'))
    }
    expect(namesIn(bill.components[3] as Component)).toEqual(expect.arrayContaining(['react', 'dompurify']))
    for (const file of ['NOTICE', 'swagger-ui-bundle.js.LICENSE.txt'])
      expect(notices).toContain(original('swagger-ui-dist', file))
    expect(notices).toContain('/*! normalize.css')
  })
})

it('says what to do if it was installed without a build', async () => {
  const unbuilt = join(folder, 'unbuilt')
  for (const name of ['bin', 'scripts/build', 'package.json'])
    cpSync(join(ROOT, name), join(unbuilt, name), { recursive: true })
  for (const script of ['bin/quorate.js', 'scripts/build/run.js'])
    await expect(run(unbuilt, process.execPath, script)).rejects.toThrow('install the tarball')
})

describe('simulate in the installed package', { timeout: TIMEOUT_MS }, () => {
  const simulate = (...args: string[]): Promise<string> =>
    run(project, join(project, 'node_modules/.bin/quorate'), 'simulate', ...args)

  if (IS_RELEASE)
    it('passes a merge that loses nothing, and fails one that loses edits', async () => {
      cpSync(join(ROOT, 'scripts/simulate-merge/cart-union.ts'), join(project, 'union.mts'))
      expect(await simulate('--merge', 'union.mts', '--seed', '1')).toMatch(
        /^1 seed,.*converges {2}yes.*no violation/ms,
      )
      writeFileSync(join(project, 'first.mjs'), 'export default (siblings) => siblings[0]')
      await expect(simulate('--merge', 'first.mjs', '--seeds', '1..1')).rejects.toMatchObject({
        code: 1,
        stdout: expect.stringMatching(/lost +\d+ of \d+ acknowledged edits/) as string,
      })
    })

  it.for([
    [[], "required option '--merge <file>'"],
    [['--merge', 'none.mjs'], 'there is no '],
    [['--merge', 'none.mjs', '--seeds', '9..1'], '--seeds takes A..B'],
  ] as const)('refuses %j', async ([args, why]) => {
    await expect(simulate(...args)).rejects.toMatchObject({ code: 2, stderr: expect.stringContaining(why) as string })
  })
})

it('ships every file that one of its pages links to', () => {
  const installed = join(project, 'node_modules/quorate')
  const pages = globSync(['*.md', '{docs,examples,scripts}/**/*.md'], { cwd: installed })
  const links = pages.flatMap((page) => linksOf(page, readFileSync(join(installed, page), 'utf8')))
  expect(links.length).toBeGreaterThan(100)
  expect(links.filter(({ target }) => !existsSync(join(installed, target)))).toEqual([])
})

describe('the bundled server', { timeout: TIMEOUT_MS }, () => {
  const installed = (file: string): string => join(project, 'node_modules/quorate', file)

  it('runs as several processes, and loads Lua and the OpenAPI generator on demand', async () => {
    const port = await freeBasePort(3)
    const ports = ['--port', port, '--peer-port', port + 10, '--resp-port', port + 20].map(String)
    const args = [installed('dist/main.js'), 'start', '--name', 'n', '--dev', '--memory', '--processes', '2', ...ports]
    const node = spawn(process.execPath, args, { env, stdio: ['ignore', 'pipe', 'ignore'] })
    const exited = once(node, 'exit')
    await using sources = await startCluster({ nodes: 1 })
    try {
      expect(String(await Promise.race([once(node.stdout, 'data'), exited]))).toMatch(/^ready /)
      const documentOf = async (url: string): Promise<unknown> => (await fetch(`${url}/openapi.json`)).json()
      expect(await documentOf(`http://127.0.0.1:${port}`)).toEqual(await documentOf(sources.urls[0]))
      const redis = connect(port + 20, '127.0.0.1').end('EVAL "return 6 * 7" 0\r\n')
      expect(String(await once(redis, 'data'))).toBe(':42\r\n')
    } finally {
      node.kill('SIGTERM')
      await exited
    }
  })

  it('has stack traces that resolve to the sources', async () => {
    const fault = 'data:text/javascript,process.stdout.write = () => { throw new Error("planted") }'
    const trace = await run(project, process.execPath, '--import', fault, installed('dist/main.js'), '--version').catch(
      (error: Error & { stderr: string }) => error.stderr,
    )
    const resolved = execFileSync(process.execPath, [installed('scripts/deploy/resolve-stack.js')], { input: trace })
    const lines = readFileSync(join(ROOT, 'src/tools/cli/program.ts'), 'utf8').split('\n')
    expect(String(resolved)).toContain(
      `(src/tools/cli/program.ts:${lines.findIndex((line) => line.includes('printRaw(io, help)')) + 1}:`,
    )
  })

  it.runIf(process.platform === 'linux')('loads the native addon of msgpackr', async () => {
    const program = `
      import { readFileSync } from 'node:fs'
      import { startCluster } from 'quorate/testing'
      await using cluster = await startCluster({ nodes: 1 })
      console.log(readFileSync('/proc/' + cluster.node(0).pid + '/maps', 'utf8'))`
    expect(await run(project, process.execPath, '--input-type=module', '-e', program)).toContain('/@msgpackr-extract/')
  })
})

describe('the entry points of the packed package', { timeout: TIMEOUT_MS }, () => {
  const OUTPUT = 'client true session keyv unstorage\n'
  const PROGRAMS = ['main.mjs', 'main.cjs']
  const BUNDLES = [
    ['esbuild', 'esm'],
    ['esbuild', 'cjs'],
    ['rolldown', 'esm'],
    ['rolldown', 'cjs'],
  ] as const
  let cluster: TestCluster
  /** The tools that are not development dependencies, because only these tests need them. */
  let tools: string

  /** Resolves with the compiler's errors. */
  function compile(files: Record<string, string>, options: object = {}): Promise<string> {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(project, name), text)
    const compilerOptions = { strict: true, module: 'nodenext', target: 'es2022', lib: ['es2022'], ...options }
    writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: Object.keys(files) }))
    const compiler = join(ROOT, 'node_modules/typescript/bin/tsc')
    return run(project, process.execPath, compiler).catch(
      (error: Error & { stdout: string }) => error.stdout || error.message,
    )
  }

  function lend(name: string): void {
    mkdirSync(dirname(join(project, 'node_modules', name)), { recursive: true })
    symlinkSync(join(ROOT, 'node_modules', name), join(project, 'node_modules', name))
  }

  async function bundle(bundler: string, format: 'esm' | 'cjs', entry: string, into: string): Promise<string> {
    const file = join(into, `${entry}-${bundler}.${format === 'esm' ? 'mjs' : 'cjs'}`)
    if (bundler === 'esbuild') {
      const flags = ['--bundle', '--minify', '--platform=node', `--format=${format}`, `--outfile=${file}`]
      await run(project, join(tools, '.bin/esbuild'), entry, ...flags)
    } else await build({ cwd: project, input: entry, platform: 'node', output: { file, format, codeSplitting: false } })
    return file
  }

  beforeAll(async () => {
    cluster = await startCluster({ nodes: 1 })
    lend('@types/node')
    const packages = ['esbuild@^0.28.0', ...(IS_RELEASE ? ['jest@^30.0.0'] : [])]
    tools = join(await newProject('tools', '--ignore-scripts', ...packages), 'node_modules')
  }, TIMEOUT_MS)
  afterAll(() => cluster.stop())

  it('type-check under strict without any framework, and run imported and required', async () => {
    expect(existsSync(join(project, 'node_modules/express-session'))).toBe(false)
    expect(await compile({ 'main.mts': EVERY_ENTRY_POINT, 'main.cts': EVERY_ENTRY_POINT })).toBe('')
    for (const program of PROGRAMS) expect(await run(project, process.execPath, program)).toBe(OUTPUT)
  })

  it('type-check and run as the CommonJS of node16, without require of ES modules', async () => {
    expect(await compile({ 'main.cts': EVERY_ENTRY_POINT }, { module: 'node16' })).toBe('')
    expect(await run(project, process.execPath, '--no-experimental-require-module', 'main.cjs')).toBe(OUTPUT)
  })

  it.for(BUNDLES)('run in a bundle that %s writes as %s', async ([bundler, format]) => {
    expect(await compile({ 'main.mts': EVERY_ENTRY_POINT })).toBe('')
    expect(await run(project, process.execPath, await bundle(bundler, format, 'main.mjs', project))).toBe(OUTPUT)
  })

  it('throw errors that match the imported and the required classes', async () => {
    for (const [name, text] of Object.entries(MIXED_FORMATS)) writeFileSync(join(project, name), text)
    for (const file of ['mixed.mjs', await bundle('esbuild', 'cjs', 'mixed.mjs', folder)])
      expect(await run(project, process.execPath, file)).toBe('true true false true false\n')
  })

  if (IS_RELEASE)
    it.for([
      ['jest', []],
      ['jest', ['--fakeTimers={"enableGlobally":true}']],
      ['vitest', ['run', '--globals']],
    ] as const)('work in a test that %s %j runs with fake timers', async ([runner, flags]) => {
      const isJest = runner === 'jest'
      const name = isJest ? 'jest.test.js' : 'vitest.test.mjs'
      writeFileSync(join(project, name), isJest ? TEST_FILE.jest : TEST_FILE.vitest)
      const command = join(isJest ? tools : join(ROOT, 'node_modules'), '.bin', runner)
      await expect(run(project, command, ...flags, name)).resolves.toBeDefined()
    })

  if (IS_RELEASE)
    it.runIf(process.platform === 'linux')('run on the oldest Node that the package allows', async () => {
      const node = await installNode(manifest.engines.node.replace('>=', ''))
      expect(await compile({ 'main.mts': EVERY_ENTRY_POINT, 'main.cts': EVERY_ENTRY_POINT })).toBe('')
      for (const program of PROGRAMS) expect(await run(project, node, program)).toBe(OUTPUT)
    })

  it('load nothing of the server', async () => {
    writeFileSync(join(project, 'loaded.mjs'), LOADED_FILES)
    const entryPoints = ['client', 'session', 'keyv', 'unstorage'].map((name) => `quorate/${name}`)
    const files = await run(project, process.execPath, 'loaded.mjs', ...entryPoints)
    const folders = new Set(files.match(/(?<=quorate\/dist\/)[^/\n]+/g))
    expect([...folders].sort()).toEqual(['adapters', 'client', 'shared'])
    // The bundler names each source in a comment.
    const code = files
      .trim()
      .split('\n')
      .map((url) => readFileSync(new URL(url), 'utf8'))
    const modules = new Set(code.join('\n').match(/(?<=^\/\/.* src\/)\w+\/[^/\n]+/gm))
    expect([...modules].sort()).toEqual([
      'clients/adapters',
      'clients/client',
      'core/key-order.ts',
      'core/membership',
      'support/backoff.ts',
      'support/duration.ts',
      'support/key-options.ts',
      'support/message-pack.ts',
      'support/narrowed-context.ts',
      'support/silence.ts',
      'support/spelling',
    ])
  })

  it.for(['js', 'cjs'])('load no library of the server from their .%s files', async (extension) => {
    writeFileSync(join(project, 'loaded.mjs'), LOADED_FILES)
    const paths = ['client/index', 'adapters/session', 'adapters/keyv', 'adapters/unstorage', 'testing/index']
    const files = await run(
      project,
      process.execPath,
      'loaded.mjs',
      ...paths.map((path) => `quorate/dist/${path}.${extension}`),
    )
    const packages = new Set(files.match(/(?<=node_modules\/)[^/]+/g))
    expect([...packages].filter((name) => name !== 'xxhash-wasm')).toEqual(['quorate'])
  })

  it('run the first program of the installation guide', async () => {
    const [, example = ''] =
      /```js\n(.*?)```/s.exec(readFileSync(join(ROOT, 'docs/guides/installing.md'), 'utf8')) ?? []
    writeFileSync(join(project, 'first.mjs'), example.replace('http://127.0.0.1:7480', cluster.urls[0]))
    expect(await run(project, process.execPath, 'first.mjs')).toContain('dark')
  })

  it('fit the types of their frameworks', async () => {
    for (const name of ['@fastify/session', '@types/express-session', 'keyv', 'keyv5', 'unstorage']) lend(name)
    // unstorage's declarations import all its optional peers.
    expect(await compile({ 'frameworks.mts': WITH_FRAMEWORKS }, { skipLibCheck: true, noEmit: true })).toBe('')
  })

  // esbuild cannot put express itself into an ES module.
  it.for(BUNDLES.slice(1))(
    'serve an express login from a lone bundle that %s writes as %s',
    async ([bundler, format]) => {
      for (const name of ['express', 'express-session'])
        if (!existsSync(join(project, 'node_modules', name))) lend(name)
      writeFileSync(join(project, 'express.mjs'), EXPRESS_APP)
      const file = await bundle(bundler, format, 'express.mjs', folder)
      expect(await run(folder, process.execPath, file, cluster.urls[0])).toBe('in, alice 60000, alice, out, nobody\n')
    },
  )

  it('leave the command’s file and the manifest resolvable', async () => {
    const script = "require.resolve('quorate/dist/main.js') && require('quorate/package.json').name"
    expect(await run(project, process.execPath, '-p', script)).toBe('quorate\n')
  })

  it.for([
    ['client', 'client/index'],
    ['session', 'adapters/session'],
    ['keyv', 'adapters/keyv'],
    ['unstorage', 'adapters/unstorage'],
    ['testing', 'testing/index'],
  ])('give quorate/%s also as quorate/dist/%s', async ([name, path]) => {
    const esModule = `
      import assert from 'node:assert'
      import * as byName from 'quorate/${name}'
      import * as byPath from 'quorate/dist/${path}.js'
      assert.deepStrictEqual({ ...byPath }, { ...byName })`
    const commonJs = `
      const assert = require('node:assert')
      assert.strictEqual(require('quorate/dist/${path}.cjs'), require('quorate/${name}'))`
    expect(await run(project, process.execPath, '--input-type=module', '-e', esModule)).toBe('')
    expect(await run(project, process.execPath, '--no-experimental-require-module', '-e', commonJs)).toBe('')
    const typed = (extension: string): string => `
      import type * as byName from 'quorate/${name}'
      import type * as byPath from 'quorate/dist/${path}.${extension}'
      export const same = (exports: typeof byPath): typeof byName => exports`
    expect(
      await compile(
        { 'path.mts': typed('js'), 'path.cts': typed('cjs') },
        { module: 'node16', types: ['node'], noEmit: true },
      ),
    ).toBe('')
  })

  it('pass publint', async () => {
    const pack = { tarball: new Uint8Array(readFileSync(tarball)).buffer }
    expect((await publint({ pack, strict: true })).messages).toEqual([])
  })
})
