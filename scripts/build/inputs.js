// Decides whether `dist` was built from the present sources. It compares their names and contents, because a copy, an
// archive or a wrong clock can give a changed file any date.
/// <reference types="node" />

import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

export const ROOT = fileURLToPath(new URL('../../', import.meta.url))
/** Everything that the build reads. The lock file stands for `node_modules`. */
export const INPUTS = ['src', 'scripts/build', 'package.json', 'package-lock.json', 'tsconfig.json']
/** Holds the digest of the inputs. It exists only while all of `dist` comes from one complete build. */
export const STAMP = join(ROOT, 'dist/inputs.sha256')

export function isBuildCurrent() {
  return existsSync(STAMP) && readFileSync(STAMP, 'utf8') === digestOf(INPUTS)
}

/** @param {string[]} paths Files and folders, relative to the project. */
export function digestOf(paths) {
  const hash = createHash('sha256')
  for (const file of paths.flatMap(filesAt)) {
    const content = readFileSync(join(ROOT, file))
    hash.update(`${file}\0${content.length}\0`).update(content)
  }
  return hash.digest('hex')
}

/**
 * Follows links, and leaves out a broken one, such as an editor's lock.
 * @param {string} path Relative to the project, like the results.
 * @returns {string[]}
 */
export function filesAt(path) {
  const stats = statSync(join(ROOT, path), { throwIfNoEntry: false })
  if (!stats?.isDirectory()) return stats?.isFile() ? [path] : []
  const names = readdirSync(join(ROOT, path)).sort()
  return names.flatMap((name) => filesAt(join(path, name)))
}
