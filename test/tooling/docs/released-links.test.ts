// Messages, alerts and deploy files name pages of the manual. Users keep running those of earlier releases, so each such
// path and anchor must stay.

import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { PROJECT_ROOT, whyUnavailable } from '../../../scripts/release/checkout.ts'
import { releases } from '../../../scripts/release/releases.ts'
import { anchorsOf } from './markdown.ts'

const SHIPPED = ['src', 'bin', 'scripts/deploy', 'Dockerfile', ':!*.md']
const LINK = /\bdocs\/[\w/-]+\.md(?:#[\w-]+)?/g
/** Users do not see the comments of the sources. They do read those of deploy files, which begin with `#`. */
const SOURCE_COMMENT = /^\s*(?:\/\/|\/?\*)/

function linksIn(commit: string): string[] {
  const args = ['grep', '-h', '--no-line-number', '--no-color', 'docs/', commit, '--', ...SHIPPED]
  const { status, stdout, stderr } = spawnSync('git', args, { cwd: PROJECT_ROOT, encoding: 'utf8' })
  // Status 1 means that no line matches.
  expect(status, stderr).toBeOneOf([0, 1])
  return stdout.split('\n').flatMap((line) => (SOURCE_COMMENT.test(line) ? [] : (line.match(LINK) ?? [])))
}

function resolves(link: string): boolean {
  const [page = '', anchor] = link.split('#')
  const path = join(PROJECT_ROOT, page)
  return existsSync(path) && (anchor === undefined || anchorsOf(readFileSync(path, 'utf8')).includes(anchor))
}

test('a link resolves only if its page and its anchor exist', () => {
  const links = ['docs/reference/http.md#errors', 'docs/reference/http.md#absent', 'docs/absent.md']
  expect(links.map(resolves)).toEqual([true, false, false])
})

test('every link that a release or the current commit shows to its users resolves', ({ skip }) => {
  const commits = [...releases().map(({ commit }) => commit), 'HEAD']
  for (const commit of commits) {
    const why = whyUnavailable(commit)
    if (why !== null) skip(why)
  }
  const links = [...new Set(commits.flatMap(linksIn))]
  // One is from a help text, and one from a deploy file.
  expect(links).toEqual(expect.arrayContaining(['docs/guides/testing-merges.md', 'docs/swarm.md']))
  expect(links.filter((link) => !resolves(link))).toEqual([])
})
