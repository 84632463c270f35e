// Parses TypeScript sources into syntax trees for the checks, so that strings and comments cause no false reports.

import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAst } from 'rolldown/parseAst'
import type { ESTree } from 'rolldown/utils'
import { counted } from '../../src/tools/command/text.ts'
import { PROJECT } from './process.ts'

export interface Source {
  /** Relative to the project, with forward slashes: `src/core/bytes.ts`. */
  readonly path: string
  readonly text: string
  readonly program: ESTree.Program
}

export interface Violation {
  readonly path: string
  /** From 1. */
  readonly line: number
  readonly message: string
  /** The offending line, trimmed. */
  readonly excerpt: string
}

/** Throws a SyntaxError-like error that names the file when the text does not parse. */
export function parseSource(path: string, text: string): Source {
  const lang = path.endsWith('.tsx') ? 'tsx' : 'ts'
  return { path, text, program: parseAst(text, { lang, astType: 'ts', sourceType: 'module' }, path) }
}

/** Runs a check on the files that match the pattern, prints what it finds and sets the exit status. */
export function checkSources(pattern: string, check: (sources: readonly Source[]) => Violation[]): void {
  const paths = globSync(pattern, { cwd: PROJECT }).map((path) => path.replaceAll('\\', '/'))
  const violations = check(paths.sort().map((path) => parseSource(path, readFileSync(join(PROJECT, path), 'utf8'))))
  console.log(`${report(violations)}${counted(paths.length, 'file')}, ${counted(violations.length, 'violation')}`)
  process.exitCode = violations.length > 0 ? 1 : 0
}

/** Visits every node below `parent` in source order, parents first, with the property that it hangs on. */
export function visit(
  parent: ESTree.Node,
  visitor: (node: ESTree.Node, parent: ESTree.Node, property: string) => void,
): void {
  for (const [property, value] of Object.entries(parent)) {
    if (typeof value !== 'object') continue
    for (const node of (Array.isArray(value) ? value : [value]) as (ESTree.Node | null)[]) {
      if (!node?.type) continue
      visitor(node, parent, property)
      visit(node, visitor)
    }
  }
}

/** The text of a string literal or of a template without holes; null for anything else. */
function literalText(node: ESTree.Node | undefined): string | null {
  if (node?.type === 'Literal') return typeof node.value === 'string' ? node.value : null
  return node?.type === 'TemplateLiteral' && node.quasis.length === 1 ? (node.quasis[0]?.value.cooked ?? null) : null
}

/** The name of a property or an export; null if it is only known at run time. */
export function nameOf(node: ESTree.Node, isComputed = false): string | null {
  return node.type === 'Identifier' && !isComputed ? node.name : literalText(node)
}

/** A module that a file names: by import, re-export, `import()`, `require()` or a type's `import('…')`. */
export interface Reference {
  /** Null when it is computed. */
  readonly specifier: string | null
  /** Erased at run time (`import type`, `export type`, `import('…')` in a type). */
  readonly typeOnly: boolean
  /** The imported names; empty for namespaces, re-exports of everything and dynamic imports. */
  readonly names: readonly string[]
  readonly start: number
}

export function references(source: Source): Reference[] {
  const found: Reference[] = []
  visit(source.program, (node) => {
    const add = (specifier: ESTree.Node | undefined, kind = 'value', names: readonly ESTree.Node[] = []): void => {
      const typeOnly = kind === 'type'
      found.push({ specifier: literalText(specifier), typeOnly, names: names.flatMap(importedName), start: node.start })
    }
    if (node.type === 'ImportDeclaration') add(node.source, node.importKind, node.specifiers)
    else if (node.type === 'ExportNamedDeclaration' && node.source) add(node.source, node.exportKind, node.specifiers)
    else if (node.type === 'ExportAllDeclaration') add(node.source, node.exportKind)
    else if (node.type === 'TSImportType') add(node.source, 'type')
    else if (node.type === 'ImportExpression') add(node.source)
    else if (node.type === 'TSExternalModuleReference') add(node.expression)
    else if (node.type === 'CallExpression' && isRequire(node.callee)) add(node.arguments[0])
  })
  return found
}

export function violation(source: Source, start: number, message: string): Violation {
  const line = source.text.slice(0, start).split('\n').length
  return { path: source.path, line, message, excerpt: (source.text.split('\n')[line - 1] ?? '').trim() }
}

/** One line a violation, as editors and terminals link it, with the offending line below. */
export function report(violations: readonly Violation[]): string {
  return violations.map((v) => `${v.path}:${v.line}  ${v.message}\n    ${v.excerpt}\n`).join('')
}

/** The name in the other module, if the specifier has one. */
function importedName(node: ESTree.Node): string | [] {
  if (node.type === 'ImportSpecifier') return nameOf(node.imported) ?? []
  return node.type === 'ExportSpecifier' ? (nameOf(node.local) ?? []) : []
}

function isRequire(callee: ESTree.Node): boolean {
  if (callee.type !== 'MemberExpression') return nameOf(callee) === 'require'
  return ['getBuiltinModule', 'createRequire'].includes(nameOf(callee.property) ?? '')
}
