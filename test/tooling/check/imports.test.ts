// The import check reports forbidden imports, and ignores text that only looks like one.

import { describe, expect, test } from 'vitest'
import { importViolations, moduleOf, unreachedViolations } from '../../../scripts/check/imports.ts'
import { MODULES, PARTS, type AllowedImports } from '../../../scripts/check/modules.ts'
import { parseSource, report } from '../../../scripts/check/source.ts'

function check(files: Record<string, string>, modules?: Record<string, AllowedImports>): string[] {
  const sources = Object.entries(files).map(([path, text]) => parseSource(path, text))
  return importViolations(sources, modules).map((found) => `${found.path}:${found.line} ${found.message}`)
}

describe('the import check', () => {
  test.each([
    ['an import', "import { put } from '../coordinator/put.ts'"],
    ['a type import', "import type { Put } from '../coordinator/put.ts'"],
    ['a re-export', "export { put } from '../coordinator/put.ts'"],
    ['a re-export of everything', "export * from '../coordinator/put.ts'"],
    ['a bare import', "import '../coordinator/put.ts'"],
    ['a dynamic import', "const put = await import('../coordinator/put.ts')"],
    ['a dynamic import from a template', 'const put = await import(`../coordinator/put.ts`)'],
    ['an import in a type', "export type Put = import('../coordinator/put.ts').Put"],
  ])('%s upwards is found', (_, text) => {
    expect(check({ 'src/dynamo/storage/wal.ts': `// a log\n${text}\n` })).toEqual([
      'src/dynamo/storage/wal.ts:2 storage must not import coordinator',
    ])
  })

  test('imports that the table allows pass, and errors are open to all', () => {
    const text = `
      import { invariant } from '../../../errors.ts'
      import type { Disk } from '../../../support/ports/disk.ts'
      import { crc32 } from 'node:zlib'
      import { encode } from './encode.ts'
    `
    expect(check({ 'src/dynamo/storage/segment/log.ts': text })).toEqual([])
  })

  test('a file that the table allows does not open the rest of its module', () => {
    const text = `import '../../core/membership/bucket-settings.ts'\nimport '../../core/membership/setting-texts.ts'`
    expect(check({ 'src/clients/client/a.ts': text })).toEqual([
      'src/clients/client/a.ts:2 client must not import core',
    ])
  })

  test('strings and comments are not imports', () => {
    const text = `
      // import { put } from '../coordinator/put.ts'
      /* export * from '../http/server.ts' */
      export const text = "import { put } from '../coordinator/put.ts'"
      export const pattern = /import('..\\/http\\/server.ts')/
    `
    expect(check({ 'src/core/text.ts': text })).toEqual([])
  })

  test('a module that is allowed for types only cannot be imported for values', () => {
    const inline = check({
      'src/dynamo/cluster/tables.ts': "import { type Span } from '../../support/telemetry/trace.ts'",
    })
    const value = check({ 'src/dynamo/cluster/tables.ts': "import { span } from '../../support/telemetry/trace.ts'" })
    const type = check({
      'src/dynamo/cluster/tables.ts': "import type { Span } from '../../support/telemetry/trace.ts'",
    })
    // `import { type X }` still loads the module at run time.
    expect(inline).toHaveLength(1)
    expect(value).toEqual([
      'src/dynamo/cluster/tables.ts:1 cluster may import only types from telemetry (write "import type")',
    ])
    expect(type).toEqual([])
  })

  test('core takes no node: module and no package but the listed one', () => {
    const text = [
      "import { createHash } from 'node:crypto'",
      "import xxhash from 'xxhash-wasm'",
      "import { pack } from 'msgpackr'",
    ].join('\n')
    expect(check({ 'src/core/hash.ts': text })).toEqual([
      'src/core/hash.ts:1 core must not import node:crypto',
      'src/core/hash.ts:3 core must not import the package msgpackr',
    ])
  })

  test('an unknown module, a path out of src and a computed name are reported', () => {
    expect(check({ 'src/utils/x.ts': '' })).toEqual([
      'src/utils/x.ts:1 module src/utils is not in the table of scripts/check/modules.ts',
    ])
    expect(check({ 'src/dynamo/http/x.ts': '' })).toEqual([
      'src/dynamo/http/x.ts:1 module dynamo/http is not in the table of scripts/check/modules.ts',
    ])
    expect(check({ 'src/core/x.ts': "import { seed } from '../../test/seed.ts'" })).toEqual([
      'src/core/x.ts:1 core reaches outside src: test/seed.ts',
    ])
    expect(check({ 'src/server/node/x.ts': 'export const load = (name: string) => import(name)' })).toHaveLength(1)
  })

  test('a cycle is reported even if the table allows each import', () => {
    const modules = {
      repair: { values: ['replica'] },
      replica: { values: ['link'] },
      link: { values: [], types: ['repair'] },
    }
    const files = {
      'src/dynamo/repair/one.ts': "import { two } from '../replica/two.ts'",
      'src/dynamo/replica/two.ts': "import { three } from '../link/three.ts'",
      'src/dynamo/link/three.ts': "import type { One } from '../repair/one.ts'",
    }
    expect(check(files, modules)).toEqual(['src/dynamo/replica/two.ts:1 import cycle: link → repair → replica → link'])
  })

  test('a cycle between the files of one module is reported, also through a type import or a subfolder', () => {
    const files = {
      'src/core/one.ts': "import { two } from './ring/two.ts'",
      'src/core/ring/two.ts': "import { three } from '../three.ts'",
      'src/core/three.ts': "\nimport type { One } from './one.ts'",
    }
    expect(check(files)).toEqual([
      'src/core/three.ts:2 import cycle: src/core/one.ts → src/core/ring/two.ts → src/core/three.ts → src/core/one.ts',
    ])
  })

  test('scripts may import any module, but not in a cycle', () => {
    const files = {
      'scripts/a/one.ts': "import { two } from '../two.ts'\nimport { put } from '../../src/dynamo/coordinator/put.ts'",
      'scripts/two.ts': "import type { One } from './a/one.ts'",
    }
    expect(check(files)).toEqual([
      'scripts/two.ts:1 import cycle: scripts/a/one.ts → scripts/two.ts → scripts/a/one.ts',
    ])
  })

  test("the simulator's part in scripts follows the simulator's rules, and src must not import it", () => {
    const files = {
      'scripts/simulator/shrink.ts': "import '../../src/simulator/run.ts'\nimport '../../src/server/io/disk.ts'",
      'scripts/simulator/workloads.ts': "import './shrink.ts'\nimport '../harness/ports.ts'",
      'src/simulator/world.ts': "import '../../scripts/simulator/shrink.ts'",
    }
    expect(check(files)).toEqual([
      'scripts/simulator/shrink.ts:2 simulator must not import io',
      'scripts/simulator/workloads.ts:2 simulator reaches outside src: scripts/harness/ports.ts',
      'src/simulator/world.ts:1 simulator reaches outside src: scripts/simulator/shrink.ts',
    ])
  })

  test('a file of src/simulator that no command reaches is reported', () => {
    const files = {
      'src/main.ts': "await import('./simulator/run.ts')",
      'src/simulator/run.ts': "import type { World } from './world.ts'",
      'src/simulator/world.ts': '',
      'src/simulator/shrink.ts': "import './run.ts'",
      'scripts/simulate/run.ts': "import '../../src/simulator/shrink.ts'",
    }
    const found = unreachedViolations(Object.entries(files).map(([path, text]) => parseSource(path, text)))
    expect(found).toMatchObject([
      { path: 'src/simulator/shrink.ts', message: 'no command reaches this file; move it to scripts/simulator/' },
    ])
  })

  test('only the scripts that run tests may import from test', () => {
    const text = "import { WORKERS } from '../../test/suites.ts'"
    expect(check({ 'scripts/bench/run.ts': text, 'scripts/ci/test.ts': text })).toEqual([
      'scripts/bench/run.ts:1 a script must not import test/suites.ts; move shared code to scripts/harness',
    ])
  })

  test.each([
    ['directly', '../routes/two.ts', 'routes/ → errors/ → routes/'],
    ['by way of a file beside them', '../app.ts', 'app.ts → routes/ → errors/ → app.ts'],
  ])('subfolders of a layered folder must not import each other %s', (_, specifier, cycle) => {
    const found = check({
      'src/server/http/routes/one.ts': "import '../errors/one.ts'",
      'src/server/http/errors/two.ts': `import '${specifier}'`,
      'src/server/http/app.ts': "import './routes/two.ts'",
    })
    expect(found.map((line) => line.replaceAll('src/server/http/', ''))).toEqual([expect.stringContaining(cycle)])
  })

  test('two paths to the same file are no cycle', () => {
    const files = {
      'src/core/one.ts': "import { two } from './two.ts'\nimport { three } from './three.ts'",
      'src/core/two.ts': "import { three } from './three.ts'",
      'src/core/three.ts': '',
    }
    expect(check(files)).toEqual([])
  })

  test('the table refers only to modules that it lists', () => {
    const named = Object.values(MODULES).flatMap(({ values, types }) => [...values, ...(types ?? [])])
    expect(named.filter((moduleName) => !Object.hasOwn(MODULES, moduleName))).toEqual([])
  })

  test('the table lets each module import only from its own part and from those below it', () => {
    const parts = Object.entries(PARTS).map(([part, modules]) => modules ?? [part])
    expect(parts.flat().sort()).toEqual(Object.keys(MODULES).sort())
    const depthOf = (moduleName: string): number => parts.findIndex((modules) => modules.includes(moduleName))
    const upward = Object.entries(MODULES).flatMap(([from, { values, types = [] }]) =>
      [...values, ...types].filter((to) => depthOf(to) < depthOf(from)).map((to) => `${from} → ${to}`),
    )
    expect(upward).toEqual([])
  })

  test.each(['src/dynamo/replica/x.ts', 'src/support/protocol/x.ts', 'src/core/ring/x.ts'])(
    '%s may not import even a type from the formats of an extension',
    (path) => {
      const source = parseSource(path, "import type { Step } from '../../extensions/key-commands/model/steps.ts'")
      expect(report(importViolations([source]))).toContain('must not import models')
    },
  )

  test('the report shows the place and the offending line', () => {
    const source = parseSource('src/core/x.ts', "\n  import { a } from '../server/io/a.ts'\n")
    const text = report(importViolations([source]))
    expect(text).toBe("src/core/x.ts:2  core must not import io\n    import { a } from '../server/io/a.ts'\n")
  })

  test('modules are the folders and files of the parts of src', () => {
    expect(moduleOf('src/dynamo/replica/eviction/marks.ts')).toBe('replica')
    expect(moduleOf('src/support/export-record.ts')).toBe('export-record')
    expect(moduleOf('src/core/ring/partition.ts')).toBe('core')
    expect(moduleOf('src/errors.ts')).toBe('errors')
    expect(moduleOf('scripts/check/run.ts')).toBeNull()
  })
})
