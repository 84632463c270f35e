// The files of a checkout at one moment, and which of them are the inputs of a step.
//
// A stored result holds for as long as the digest of the step's inputs does. A list of inputs can be incomplete, and a
// result would then outlive a change that breaks the step. So a step runs in a folder that has only its inputs, where
// a missing one makes it fail.

import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import type { Step } from './step.ts'

/** npm's record of what it has installed. It stands for `node_modules`. */
const INSTALLED = 'node_modules/.package-lock.json'
const PAGE_OR_TEST = /\.(md|test\.ts)$/
const SOURCE = /\.[cm]?[jt]sx?$/
const RELATIVE_PATH = /\.\.?\/[\w./-]+/g

interface File {
  readonly content: Buffer
  readonly mode: number
  readonly digest: string
}

export class Tree {
  readonly root: string
  /** By path. It has untracked files too, unless git ignores them. */
  readonly #files = new Map<string, File>()
  readonly #references = new Map<string, readonly string[]>()
  readonly #runtime: readonly unknown[]

  constructor(root: string) {
    this.root = root
    for (const path of git(root, 'ls-files', '-z', '--cached', '--others', '--exclude-standard').split('\0')) {
      const file = fileAt(join(root, path))
      if (file !== undefined) this.#files.set(path, file)
    }
    this.#runtime = [process.version, process.platform, process.arch, fileAt(join(root, INSTALLED))?.digest]
  }

  textOf(path: string): string {
    return this.#file(path).content.toString()
  }

  /** The files among these paths, and those that they name by a relative path, directly or not. */
  reachedFrom(paths: readonly string[]): string[] {
    const reached = new Set(paths)
    // The loop also visits what it adds.
    for (const path of reached) for (const other of this.#referencesOf(path)) reached.add(other)
    return [...reached].filter((path) => this.#files.has(path))
  }

  /** The sorted paths of the files that `Step.inputs` describes. */
  inputsOf({ inputs, command }: Step): string[] {
    const paths = [...this.#files.keys()].sort()
    if (inputs === 'checkout') return paths
    const named = new Set(this.reachedFrom([...command, ...inputs]))
    const isInFolder = (path: string): boolean => inputs.some((folder) => path.startsWith(`${folder}/`))
    return paths.filter((path) => named.has(path) || (isInFolder(path) && !PAGE_OR_TEST.test(path)))
  }

  /** Changes with the step's files, its command and its variables, with Node, and with the installed packages. */
  digestOf(step: Step): string {
    const files = this.inputsOf(step).map((path) => [path, this.#file(path).mode, this.#file(path).digest])
    return hash('sha256', JSON.stringify([files, step.command, step.env, this.#runtime])).slice(0, 20)
  }

  /** Replaces `folder` by one that has the step's inputs and the installed packages. Disposal removes it. */
  copyInputs(step: Step, folder: string): Disposable & { readonly folder: string } {
    const remove = (): void => rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
    remove()
    mkdirSync(folder)
    for (const path of this.inputsOf(step)) {
      const { content, mode } = this.#file(path)
      mkdirSync(dirname(join(folder, path)), { recursive: true })
      writeFileSync(join(folder, path), content, { mode })
    }
    const modules = join(this.root, 'node_modules')
    if (existsSync(modules)) symlinkSync(modules, join(folder, 'node_modules'))
    // Steps take releases from git by their ids, which cannot change. The copy has no branch and no HEAD, which could.
    git(folder, 'init')
    const objects = resolve(this.root, git(this.root, 'rev-parse', '--git-path', 'objects').trim())
    writeFileSync(join(folder, '.git/objects/info/alternates'), `${objects}\n`)
    return { folder, [Symbol.dispose]: remove }
  }

  #file(path: string): File {
    const file = this.#files.get(path)
    if (file === undefined) throw new Error(`the checkout has no file ${path}`)
    return file
  }

  /** Everything in a source that looks like a relative path, such as an import or a page that a test reads. */
  #referencesOf(path: string): readonly string[] {
    if (!SOURCE.test(path) || !this.#files.has(path)) return []
    let references = this.#references.get(path)
    if (references === undefined) {
      const found = this.textOf(path).match(RELATIVE_PATH) ?? []
      references = found.map((relative) => join(dirname(path), relative))
      this.#references.set(path, references)
    }
    return references
  }
}

/** Follows a link. As in git, the mode says only whether the file is executable. */
function fileAt(path: string): File | undefined {
  const stats = statSync(path, { throwIfNoEntry: false })
  if (!stats?.isFile()) return undefined
  const content = readFileSync(path)
  return { content, mode: stats.mode & 0o100 ? 0o755 : 0o644, digest: hash('sha256', content) }
}

function git(cwd: string, ...args: string[]): string {
  return execFileSync('git', args, { cwd, encoding: 'utf8', stdio: 'pipe', maxBuffer: Infinity })
}
