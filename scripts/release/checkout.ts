// Extracts a commit from git into a temporary folder, ready to run. The repository and the files that it tracks
// are not changed.

import { execFileSync, spawnSync } from 'node:child_process'
import { hash } from 'node:crypto'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempDisposableSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'

export const PROJECT_ROOT: string = resolve(import.meta.dirname, '../..')
/** While this variable names a folder, all processes share the checkouts in it. */
export const SHARED_RELEASES = 'SHARED_RELEASES'
const MANIFESTS = ['package.json', 'package-lock.json', '.npmrc']
/** A release needs these development dependencies neither to run nor to build, and this tree does not install them. */
const TEST_ONLY = ['@keyv/test-suite']

export interface Checkout extends Disposable {
  readonly root: string
  readonly main: string
}

/** Says why git cannot supply the commit and what to do about it; null if it can. */
export function whyUnavailable(commit: string, repository: string = PROJECT_ROOT): string | null {
  const git = (...args: string[]) => spawnSync('git', args, { cwd: repository, encoding: 'utf8' })
  const found = git('cat-file', '-e', '--end-of-options', `${commit}^{commit}`)
  if (found.status === 0) return null
  const problem = `cannot take commit ${commit} from git`
  if (found.error) return `${problem}: ${found.error.message}; install git`
  const shallow = git('rev-parse', '--is-shallow-repository')
  if (shallow.status !== 0) return `${problem}: ${shallow.stderr.trim()}; run this in a git clone of the project`
  return shallow.stdout.trim() === 'true'
    ? `${problem}: this is a shallow clone; run "git fetch --unshallow" and try again`
    : `${problem}: this repository has no such commit; check its name, or run "git fetch --tags"`
}

/** The full hash of a commit, tag or branch. */
export function resolveCommit(name: string): string {
  const args = ['rev-parse', '--verify', '--end-of-options', `${name}^{commit}`]
  return execFileSync('git', args, { cwd: PROJECT_ROOT, encoding: 'utf8' }).trim()
}

/** The feature level of the build with this entry point, which says what its fixtures may hold. */
export function featureLevelOf(main: string): number {
  // The constant is in `cluster` up to release 0.4.0, and 0.1.0 has none.
  const file = ['core', 'cluster'].map((folder) => join(dirname(main), folder, 'feature-levels.ts')).find(existsSync)
  return file !== undefined ? Number(/FEATURE_LEVEL = (\d+)/.exec(readFileSync(file, 'utf8'))?.[1]) : 0
}

/** The source file of an entry point, such as `./client`, in the checkout at `root`. Its place differs between releases. */
export function sourceOfEntryPoint(root: string, entryPoint: string): string {
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    readonly exports?: Readonly<Record<string, { readonly 'quorate-source'?: string }>>
  }
  const source = exports?.[entryPoint]?.['quorate-source']
  if (source === undefined) throw new Error(`the checkout in ${root} has no entry point ${entryPoint}`)
  return join(root, source)
}

/** With `buildPaths`, which are extracted too, the checkout also gets the development tools and can be built. */
export function checkOut(commit: string, buildPaths: readonly string[] = []): Checkout {
  const why = whyUnavailable(commit)
  if (why !== null) throw new Error(why)
  const shared = process.env[SHARED_RELEASES]
  if (shared !== undefined && buildPaths.length === 0) return sharedCheckout(shared, resolveCommit(commit))
  const root = mkdtempSync(join(tmpdir(), 'quorate-release-'))
  const remove = (): void => {
    process.off('exit', remove)
    rmSync(root, { recursive: true, force: true })
  }
  process.once('exit', remove)
  try {
    extract(commit, buildPaths, root)
  } catch (error) {
    remove()
    throw error
  }
  return { root, main: join(root, 'src/main.ts'), [Symbol.dispose]: remove }
}

/** The checkout has a bundle, from which its nodes start. It is removed with `folder`. */
function sharedCheckout(folder: string, commit: string): Checkout {
  const root = join(folder, commit)
  createOnce(root, (partial) => {
    extract(commit, [], partial)
    execFileSync(process.execPath, [join(import.meta.dirname, '../harness/bundled-command.ts'), partial])
  })
  return { root, main: join(root, 'src/main.ts'), [Symbol.dispose]: () => {} }
}

function extract(commit: string, buildPaths: readonly string[], root: string): void {
  const archive = join(root, 'release.tar')
  const paths = ['src', ...MANIFESTS, ...buildPaths]
  execFileSync('git', ['archive', '--output', archive, resolveCommit(commit), ...paths], { cwd: PROJECT_ROOT })
  execFileSync('tar', ['-xf', archive, '-C', root])
  const bundlesLibraries = lockedPackages(root)['node_modules/fastify']?.dev === true
  const scope = buildPaths.length > 0 || bundlesLibraries ? 'all' : 'runtime'
  const installedIn = hasSameDependencies(root) ? PROJECT_ROOT : installDependencies(root, scope)
  symlinkSync(join(installedIn, 'node_modules'), join(root, 'node_modules'))
}

/** Returns a folder with the dependencies that the release locked. Later runs use it too. */
function installDependencies(root: string, scope: 'runtime' | 'all'): string {
  const lockHash = hash('sha256', readFileSync(join(root, 'package-lock.json'))).slice(0, 16)
  const folder = join(PROJECT_ROOT, 'node_modules/.cache/releases', `${scope}-${lockHash}`)
  createOnce(folder, (partial) => {
    for (const file of MANIFESTS) cpSync(join(root, file), join(partial, file))
    const dev = scope === 'all' ? '--include=dev' : '--omit=dev'
    execFileSync('npm', ['ci', dev, '--ignore-scripts', '--prefer-offline', '--no-audit'], { cwd: partial })
  })
  return folder
}

/** The folder gets its name only when `fill` has completed it, because the tests that need it run concurrently. */
function createOnce(folder: string, fill: (partial: string) => void): void {
  if (existsSync(folder)) return
  mkdirSync(dirname(folder), { recursive: true })
  using scratch = mkdtempDisposableSync(`${folder}-`)
  const partial = join(scratch.path, 'partial')
  mkdirSync(partial)
  fill(partial)
  try {
    renameSync(partial, folder)
  } catch (error) {
    // Another test may have finished first.
    if (!existsSync(folder)) throw error
  }
}

interface LockedPackage {
  readonly version: string
  readonly dependencies?: object
  readonly devDependencies?: object
  readonly dev?: true
}

function lockedPackages(root: string): Readonly<Record<string, LockedPackage>> {
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')) as {
    readonly packages: Record<string, LockedPackage>
  }
  return packages
}

/**
 * Whether this working tree has every dependency of the release installed at the version that the release locked. The
 * development dependencies count too, because a release may list the libraries that it bundles among them.
 */
function hasSameDependencies(root: string): boolean {
  const packages = lockedPackages(root)
  const project = packages['']
  return Object.keys({ ...project?.dependencies, ...project?.devDependencies }).every((name) => {
    if (TEST_ONLY.includes(name)) return true
    const manifest = join(PROJECT_ROOT, 'node_modules', name, 'package.json')
    if (!existsSync(manifest)) return false
    const { version } = JSON.parse(readFileSync(manifest, 'utf8')) as { readonly version: string }
    // A manifest may write its version with a "v", which the lock file leaves out.
    return version.replace(/^v/, '') === packages[`node_modules/${name}`]?.version
  })
}
