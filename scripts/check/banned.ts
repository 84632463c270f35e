// Keeps real clocks, randomness and devices out of the modules that must be deterministic; those take a Clock, Random,
// Transport and Disk as dependencies. The check works on syntax trees, so it ignores these names in strings, comments
// and properties.

import type { ESTree } from 'rolldown/utils'
import { moduleOf } from './imports.ts'
import { UNSHIPPED_SIMULATOR } from './modules.ts'
import { checkSources, nameOf, references, type Source, violation, type Violation, visit } from './source.ts'

type Kind = 'time' | 'randomness' | 'timer' | 'device'

interface Ban {
  readonly kind: Kind
  readonly instead: string
  /** Globals, and members of globals or of Node's modules. */
  readonly names: readonly string[]
  /** Modules that are banned as a whole. */
  readonly modules?: readonly string[]
}

const BANS: readonly Ban[] = [
  {
    kind: 'time',
    instead: 'take the time from Clock',
    names: [
      'Date.now',
      'Date()',
      'Temporal.Now',
      'performance',
      'process.hrtime',
      'process.uptime',
      'perf_hooks.performance',
      'perf_hooks.monitorEventLoopDelay',
      'perf_hooks.PerformanceObserver',
    ],
  },
  {
    kind: 'randomness',
    instead: 'take randomness from Random',
    names: [
      'Math.random',
      'crypto.getRandomValues',
      'crypto.randomUUID',
      'crypto.randomBytes',
      'crypto.randomInt',
      'crypto.randomFill',
      'crypto.randomFillSync',
      'crypto.webcrypto',
    ],
  },
  {
    kind: 'timer',
    instead: 'wait through Clock',
    names: [
      'setTimeout',
      'setInterval',
      'setImmediate',
      'queueMicrotask',
      'process.nextTick',
      'AbortSignal.timeout',
      'Atomics.waitAsync',
    ],
    modules: ['timers'],
  },
  {
    kind: 'device',
    instead: 'reach devices through Disk and Transport',
    names: ['fetch', 'WebSocket'],
    modules: [
      'fs',
      'net',
      'tls',
      'http',
      'https',
      'http2',
      'dgram',
      'dns',
      'child_process',
      'cluster',
      'worker_threads',
      'undici',
      'fastify',
    ],
  },
]

/**
 * The exemptions of each module. The simulator may use real timers and files, because its histories depend only on the
 * seed.
 */
const EXEMPT: Readonly<Record<string, readonly Kind[]>> = {
  io: ['time', 'randomness', 'timer', 'device'],
  http: ['time', 'randomness', 'timer', 'device'],
  resp: ['time', 'timer', 'device'],
  cli: ['time', 'randomness', 'timer', 'device'],
  command: ['device'],
  transfer: ['time', 'randomness', 'timer', 'device'],
  adapters: ['time', 'timer'],
  testing: ['time', 'randomness', 'timer', 'device'],
  client: ['time', 'randomness', 'timer', 'device'],
  console: ['time', 'randomness', 'timer', 'device'],
  simulator: ['timer', 'device'],
}

export function bannedViolations(sources: readonly Source[]): Violation[] {
  return sources.flatMap((source) => {
    const bans = BANS.filter(({ kind }) => !EXEMPT[moduleOf(source.path) ?? '']?.includes(kind))
    const found: Violation[] = []
    const check = (start: number, list: 'names' | 'modules', what: string): void => {
      const ban = bans.find((one) => one[list]?.includes(what.replace(/^(globalThis|global)\./, '')))
      if (ban) found.push(violation(source, start, `${what} is banned here: ${ban.instead}`))
    }
    for (const { specifier, typeOnly, names, start } of references(source)) {
      if (specifier === null || typeOnly) continue
      const module = specifier.replace(/^node:/, '').split('/')[0] ?? ''
      check(start, 'modules', module)
      for (const name of names) check(start, 'names', `${module}.${name}`)
    }
    visit(source.program, (node, parent, property) => {
      if (node.type === 'Identifier' && !isVariable(parent, property)) return
      for (const path of pathsUsedBy(node)) check(node.start, 'names', path)
    })
    return found
  })
}

function pathsUsedBy(node: ESTree.Node): string[] {
  if (node.type === 'Identifier' || node.type === 'MemberExpression') return [pathOf(node)]
  // `Date()` gives the current time with any arguments, and `new Date()` without them.
  if (node.type === 'CallExpression' || (node.type === 'NewExpression' && node.arguments.length === 0))
    return [`${pathOf(node.callee)}()`]
  if (node.type !== 'VariableDeclarator' || node.id.type !== 'ObjectPattern' || node.init === null) return []
  // `const { now } = Date` is the same as `Date.now`.
  const base = pathOf(node.init)
  return node.id.properties.flatMap((one) => (one.type === 'Property' ? `${base}.${nameOf(one.key)}` : []))
}

/** The path of an expression such as `Date.now` or `Math['random']`, with `?` for a computed part. */
function pathOf(node: ESTree.Node): string {
  if (node.type === 'MemberExpression') return `${pathOf(node.object)}.${nameOf(node.property, node.computed) ?? '?'}`
  return node.type === 'Identifier' ? node.name : '?'
}

/** Whether an identifier refers to a variable here, and not to a property, a type's parameter or an import. */
function isVariable(parent: ESTree.Node, property: string): boolean {
  if (property === 'key' || property === 'property') return 'computed' in parent && parent.computed
  if (parent.type.startsWith('TS')) return !['params', 'right', 'typeName', 'qualifier'].includes(property)
  return !parent.type.endsWith('Specifier') && property !== 'label'
}

if (import.meta.main) checkSources(`{src/,${UNSHIPPED_SIMULATOR}}**/*.{ts,tsx}`, bannedViolations)
