// Writes results into the manual, so that nobody copies a figure by hand. A page marks a generated block with the lines
// `<!-- bench NAME -->` and `<!-- end -->`.

import { readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { PROJECT_ROOT } from '../../release/checkout.ts'
import { withoutUnsteadyFigures } from './figures.ts'
import { processorName } from './report.ts'

/** The option `--write`. */
export const WRITE = { type: 'boolean', default: false } as const
export const PAGES: readonly string[] = [
  'docs/reference/performance.md',
  'docs/operations/capacity.md',
  'scripts/bench/results.md',
  'README.md',
]

export function rewrite(file: string, change: (text: string) => string): void {
  const path = join(PROJECT_ROOT, file)
  writeFileSync(path, change(readFileSync(path, 'utf8')))
}

export function withBlock(page: string, name: string, content: string): string {
  const block = new RegExp(`(?<=<!-- bench ${name} -->\n)[^]*?(?=<!-- end -->)`)
  return page.replace(block, () => `\n${content}\n\n`)
}

export function publishBlock(name: string, content: string): void {
  for (const page of PAGES) rewrite(page, (text) => withBlock(text, name, withoutUnsteadyFigures(content)))
}

/** Publishes a table with its command and processor, and the version of a store that it compares. */
export function publishWithCaption(name: string, table: string, rival: string | null = null): void {
  const [, script = '', ...args] = process.argv
  const words = [basename(script, '.ts'), ...args.filter((word) => word !== '--write')]
  const machine = `${processorName()} with Node ${process.version}`
  const beside = rival === null ? '' : `, beside ${rival}`
  publishBlock(name, `${table}\n\nFrom \`npm run bench -- ${words.join(' ')}\` on ${machine}${beside}.`)
}
