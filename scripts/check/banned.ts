// Keeps real clocks, randomness and devices out of the modules that must be deterministic; those take a Clock, Random,
// Transport and Disk as dependencies. The check works on syntax trees, so it ignores these names in strings, comments
// and properties.

import { resolve } from 'node:path'
import { moduleOf } from './imports.ts'
import {
  isSyntaxNode,
  literalText,
  readSources,
  references,
  report,
  violation,
  visit,
  type Source,
  type SyntaxNode,
  type Violation,
} from './source.ts'

type Kind = 'time' | 'randomness' | 'timer' | 'device'

const INSTEAD: Readonly<Record<Kind, string>> = {
  time: 'take the time from Clock',
  randomness: 'take randomness from Random',
  timer: 'wait through Clock',
  device: 'reach devices through Disk and Transport',
}

/**
 * The exemptions of each module. The simulator may use real timers and files, because its histories depend only on the
 * seed.
 */
const EXEMPT: Readonly<Record<string, readonly Kind[]>> = {
  io: ['time', 'randomness', 'timer', 'device'],
  http: ['time', 'randomness', 'timer', 'device'],
  resp: ['time', 'timer', 'device'],
  cli: ['time', 'randomness', 'timer', 'device'],
  adapters: ['time', 'timer'],
  testing: ['time', 'randomness', 'timer', 'device'],
  client: ['time', 'randomness', 'timer', 'device'],
  console: ['time', 'randomness', 'timer', 'device'],
  simulator: ['timer', 'device'],
}

const GLOBALS: ReadonlyMap<string, Kind> = new Map([
  ['setTimeout', 'timer'],
  ['setInterval', 'timer'],
  ['setImmediate', 'timer'],
  ['queueMicrotask', 'timer'],
  ['performance', 'time'],
  ['fetch', 'device'],
  ['WebSocket', 'device'],
])

const MEMBERS: ReadonlyMap<string, Kind> = new Map([
  ['Date.now', 'time'],
  ['process.hrtime', 'time'],
  ['process.uptime', 'time'],
  ['Temporal.Now', 'time'],
  ['Math.random', 'randomness'],
  ['crypto.getRandomValues', 'randomness'],
  ['crypto.randomUUID', 'randomness'],
  ['crypto.randomBytes', 'randomness'],
  ['crypto.randomInt', 'randomness'],
  ['process.nextTick', 'timer'],
  ['AbortSignal.timeout', 'timer'],
  ['Atomics.waitAsync', 'timer'],
])

const MODULES: ReadonlyMap<string, Kind> = new Map([
  ['timers', 'timer'],
  ['fs', 'device'],
  ['net', 'device'],
  ['tls', 'device'],
  ['http', 'device'],
  ['https', 'device'],
  ['http2', 'device'],
  ['dgram', 'device'],
  ['dns', 'device'],
  ['child_process', 'device'],
  ['cluster', 'device'],
  ['worker_threads', 'device'],
  ['undici', 'device'],
  ['fastify', 'device'],
])

/** Banned exports of Node modules that are otherwise allowed. */
const NAMES: ReadonlyMap<string, ReadonlyMap<string, Kind>> = new Map([
  [
    'crypto',
    new Map<string, Kind>([
      ['randomBytes', 'randomness'],
      ['randomUUID', 'randomness'],
      ['randomInt', 'randomness'],
      ['randomFill', 'randomness'],
      ['randomFillSync', 'randomness'],
      ['getRandomValues', 'randomness'],
      ['webcrypto', 'randomness'],
    ]),
  ],
  [
    'perf_hooks',
    new Map<string, Kind>([
      ['performance', 'time'],
      ['monitorEventLoopDelay', 'time'],
      ['PerformanceObserver', 'time'],
    ]),
  ],
  [
    'process',
    new Map<string, Kind>([
      ['nextTick', 'timer'],
      ['hrtime', 'time'],
      ['uptime', 'time'],
    ]),
  ],
])

export function bannedViolations(sources: readonly Source[]): Violation[] {
  return sources.flatMap((source) => {
    const exempt = EXEMPT[moduleOf(source.path) ?? ''] ?? []
    const found: Violation[] = []
    const add = (start: number, what: string, kind: Kind | undefined): void => {
      if (kind !== undefined && !exempt.includes(kind)) {
        found.push(violation(source, start, `${what} is banned here: ${INSTEAD[kind]}`))
      }
    }
    for (const { specifier, typeOnly, names, start } of references(source)) {
      if (specifier === null || typeOnly || specifier.startsWith('.')) continue
      const module = specifier.replace(/^node:/, '').split('/')[0] ?? ''
      add(start, specifier, MODULES.get(module))
      for (const name of names) add(start, `${name} of ${specifier}`, NAMES.get(module)?.get(name))
    }
    visit(source.program, (node, parent, property) => {
      if (node.type === 'MemberExpression') {
        const path = memberPath(node)
        if (path !== null) add(node.start, path, MEMBERS.get(path) ?? GLOBALS.get(path))
      } else if (node.type === 'VariableDeclarator') {
        // `const { now } = Date` is the same as `Date.now`.
        for (const path of destructuredPaths(node)) add(node.start, path, MEMBERS.get(path) ?? GLOBALS.get(path))
      } else if (node.type === 'Identifier' && isUse(parent, property)) {
        const name = String(node['name'])
        add(node.start, name, GLOBALS.get(name))
      } else if (isDateOfNow(node)) add(node.start, 'a Date without an argument', 'time')
    })
    return found
  })
}

/**
 * The path of a member expression such as `Date.now` or `Math['random']`, without `globalThis.`. Null if a part is
 * computed.
 */
function memberPath(node: SyntaxNode): string | null {
  const object = node['object']
  const property = node['property']
  if (!isSyntaxNode(object) || !isSyntaxNode(property)) return null
  const name = node['computed'] === true ? literalText(property) : String(property['name'])
  if (name === null) return null
  if (object.type === 'Identifier') return withoutGlobal(`${String(object['name'])}.${name}`)
  if (object.type !== 'MemberExpression') return null
  const above = memberPath(object)
  return above === null ? null : withoutGlobal(`${above}.${name}`)
}

function withoutGlobal(path: string): string {
  return path.replace(/^(globalThis|global)\./, '')
}

function destructuredPaths(node: SyntaxNode): string[] {
  const { id, init } = node
  if (!isSyntaxNode(id) || id.type !== 'ObjectPattern' || !isSyntaxNode(init)) return []
  const base =
    init.type === 'Identifier' ? String(init['name']) : init.type === 'MemberExpression' ? memberPath(init) : null
  if (base === null || !Array.isArray(id['properties'])) return []
  return id['properties'].flatMap((entry: unknown) => {
    const key = isSyntaxNode(entry) ? entry['key'] : null
    return isSyntaxNode(key) && key.type === 'Identifier' ? [withoutGlobal(`${base}.${String(key['name'])}`)] : []
  })
}

/** Whether an identifier refers to a variable here, and not to a property, a type's parameter or an import. */
function isUse(parent: SyntaxNode | null, property: string): boolean {
  if (parent === null) return true
  switch (parent.type) {
    case 'MemberExpression':
      return property === 'object' || parent['computed'] === true
    case 'Property':
      return property === 'value' || parent['computed'] === true
    case 'MethodDefinition':
    case 'PropertyDefinition':
    case 'AccessorProperty':
    case 'TSAbstractMethodDefinition':
    case 'TSAbstractPropertyDefinition':
    case 'TSPropertySignature':
    case 'TSMethodSignature':
    case 'TSEnumMember':
      return property !== 'key' || parent['computed'] === true
    case 'TSQualifiedName':
      return property === 'left'
    case 'ImportSpecifier':
    case 'ImportDefaultSpecifier':
    case 'ImportNamespaceSpecifier':
    case 'ExportSpecifier':
    case 'TSImportType':
    case 'TSTypeReference':
    case 'LabeledStatement':
    case 'BreakStatement':
    case 'ContinueStatement':
      return false
    default:
      return !(property === 'params' && parent.type.startsWith('TS'))
  }
}

function isDateOfNow(node: SyntaxNode): boolean {
  const callee = node['callee']
  if (!isSyntaxNode(callee) || callee.type !== 'Identifier' || callee['name'] !== 'Date') return false
  if (node.type === 'CallExpression') return true
  return node.type === 'NewExpression' && Array.isArray(node['arguments']) && node['arguments'].length === 0
}

if (import.meta.main) {
  const sources = readSources(resolve(import.meta.dirname, '../..'), 'src')
  const violations = bannedViolations(sources)
  process.stdout.write(report(violations))
  process.stdout.write(`${sources.length} files, ${violations.length} banned uses\n`)
  process.exitCode = violations.length > 0 ? 1 : 0
}
