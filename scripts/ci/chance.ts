// Finds the random choices in tests and their tools that the run's seed does not reach. `test/setup.ts` seeds
// fast-check and `Math.random`, but only in vitest's own processes, and nothing can seed the operating system.

import type { ESTree } from 'rolldown/utils'
import { nameOf, type Source, violation, type Violation, visit } from '../check/source.ts'

const OF_THE_SYSTEM = /^(randomBytes|randomInt|randomUUID|randomFill|randomFillSync|getRandomValues)$/
const CHANGES_BETWEEN_RUNS = /Date\.now|new Date\(\)|performance\.now|process\.(hrtime|pid)/

/** The paths that may draw freely, each with the reason why no test's verdict depends on that. */
const EXEMPT: Readonly<Record<string, string>> = {
  'scripts/bench/': 'Benchmarks measure, and the tests that import them seed Math.random.',
  'scripts/harness/load/versions.ts': 'Only benchmarks use it.',
  'scripts/ci/seed.ts': 'It draws the fresh seed.',
  'scripts/fuzz/run.ts': 'The command draws a seed and prints it, unless it is given one.',
  'scripts/torture/run.ts': 'The command draws a seed and prints it, unless it is given one.',
  'scripts/harness/ports.ts': 'Runs on one machine must try different ports.',
  'scripts/torture/namespaces.ts': 'Runs on one machine must take different names and subnets.',
  'test/setup.ts': 'It sets the seeds.',
}

export function chanceViolations(source: Source): Violation[] {
  if (Object.keys(EXEMPT).some((path) => source.path.startsWith(path))) return []
  const found = new Map<number, Violation>()
  visit(source.program, (node) => {
    const problem = problemOf(node, source)
    if (problem === null) return
    const one = violation(source, node.start, problem)
    found.set(one.line, one)
  })
  return [...found.values()]
}

function problemOf(node: ESTree.Node, { path, text }: Source): string | null {
  if (node.type === 'Identifier' && OF_THE_SYSTEM.test(node.name))
    return `${node.name} follows no seed: use seededBytes, Math.random or a counter`
  if (node.type === 'Identifier' && /^(configureGlobal|resetConfigureGlobal)$/.test(node.name))
    return `${node.name} drops the seed of fast-check: pass the parameters to fc.assert`
  const textOf = ({ start, end }: ESTree.Node): string => text.slice(start, end)
  if (node.type === 'MemberExpression' && textOf(node) === 'Math.random' && path.startsWith('scripts/'))
    return 'Math.random follows no seed outside vitest: use a SeededRandom'
  const seed = seedIn(node)
  if (seed && CHANGES_BETWEEN_RUNS.test(textOf(seed))) return 'this seed differs between runs: use testSeed()'
  return null
}

/** The expression that this node uses as a seed, if any. */
function seedIn(node: ESTree.Node): ESTree.Node | null {
  const isSeed = (name: ESTree.Node): boolean => /seed$/i.test(nameOf(name) ?? '')
  if (node.type === 'VariableDeclarator' && isSeed(node.id)) return node.init
  if (node.type === 'Property' && isSeed(node.key)) return node.value
  if (node.type === 'NewExpression' && nameOf(node.callee) === 'SeededRandom') return node.arguments[0] ?? null
  return null
}
