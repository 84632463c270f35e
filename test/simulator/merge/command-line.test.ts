// Tests `--merge FILE` from the command line, with the shipped examples and with faulty modules.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { simulateMerge } from '../../../src/tools/cli/merge-simulation.ts'
import { type Ended, runScript } from '../run-script.ts'
import { IS_RELEASE } from '../../suites.ts'

const folder = { path: '' }
beforeAll(() => void (folder.path = mkdtempSync(join(tmpdir(), 'quorate-merge-'))))
afterAll(() => rmSync(folder.path, { recursive: true, force: true }))

/** Runs seed 1 in this process, where the simulator is already loaded and warm. */
async function simulate(file: string): Promise<Ended> {
  using stdout = vi.spyOn(process.stdout, 'write').mockImplementation((_text, done: unknown) => {
    if (typeof done === 'function') queueMicrotask(done as () => void)
    return true
  })
  using stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  const status = await simulateMerge(file, { from: 1, count: 1 }, process)
  return { status, stdout: stdout.mock.calls.map(([text]) => text).join(''), stderr: stderr.mock.calls.join('') }
}

function fileWith(source: string, extension = 'mjs'): string {
  const file = join(folder.path, `${Math.random().toString(36).slice(2)}.${extension}`)
  writeFileSync(file, source)
  return file
}

const simulateText = (source: string): Promise<Ended> => simulate(fileWith(source))

describe('examples', () => {
  test('the union of carts converges and loses nothing', async () => {
    const { status, stdout } = await runScript(
      'scripts/simulate/run.ts',
      '--merge',
      'scripts/simulate-merge/cart-union.ts',
      '--seed',
      '1',
    )
    expect([status, stdout]).toEqual([0, expect.stringContaining('converges  yes')])
    expect(stdout).toMatch(/^1 seed, \d{3,} operations, \d{2,} faults/)
    expect(stdout).toMatch(/conflicts {2}\d{2,} merges of 2 (to \d+ )?siblings/)
    expect(stdout).toMatch(/lost {7}nothing: the last values show all \d{2,} acknowledged edits/)
    expect(stdout).toContain('no violation')
  })

  test('last-writer-wins per field converges but loses acknowledged edits', async () => {
    const { status, stdout } = await simulate('scripts/simulate-merge/last-writer-by-field.ts')
    expect([status, stdout]).toEqual([1, expect.stringContaining('converges  yes')])
    expect(stdout).toMatch(/lost {7}\d+ of \d+ acknowledged edits/)
    expect(stdout).toMatch(/seed 1: c\d merged at/)
    expect(stdout).toContain('no violation')
  })
})

if (IS_RELEASE)
  describe('the guide', () => {
    const page = (name: string): string => readFileSync(join(import.meta.dirname, '../../../docs/guides', name), 'utf8')
    const guide = page('testing.md')
    const [union = '', edits = '', lost = ''] = [...guide.matchAll(/```js\n(.*?)```/gs)].map(([, code]) => code)
    const functions = /^function merge\(.*?(?=^const phoneDb)/ms.exec(page('client.md'))?.[0] ?? ''
    const cart = stripTypeScriptTypes(functions) + edits

    test('has a union that passes', async () => {
      expect((await simulateText(union)).status).toBe(0)
    })

    test('has a cart whose report asks for `lost`, and calls no edit lost without it', async () => {
      const { status, stdout } = await simulateText(cart)
      expect([status, stdout]).toEqual([1, expect.stringContaining('converges  yes')])
      expect(stdout).toMatch(/UNKNOWN: for every edit.*\n +export `lost\(edits, value\)`/)
      expect(stdout).not.toContain('not in the last values')
      expect(guide).toContain(/^lost .*\n.*/m.exec(stdout)?.[0])
    })

    test('has a `lost` with which the cart passes, and a careless merge does not', async () => {
      expect((await simulateText(cart + lost)).status).toBe(0)
      const careless = `${cart.replace('export default', '')}${lost}export default (siblings) => siblings[0]`
      expect((await simulateText(careless)).stdout).toMatch(/[1-9]\d* of them were dropped by a merge/)
    })
  })

if (IS_RELEASE)
  describe('a CommonJS module', () => {
    const UNION = '(siblings) => [...new Set(siblings.flat())].sort()'
    /** The report says that these were found, because the default `lost` would accept every value. */
    const LOST = '(edits) => edits.map(({ id }) => id)'

    test.for([
      [
        'from tsc',
        `Object.defineProperty(exports, '__esModule', { value: true }); exports.default = ${UNION}; exports.lost = ${LOST}`,
      ],
      ['from a bundler', `module.exports = Object.assign({}, { __esModule: true, default: ${UNION}, lost: ${LOST} })`],
      ['that is the function', `module.exports = Object.assign(${UNION}, { lost: ${LOST} })`],
    ])('%s is loaded with all its exports', async ([, source = '']) => {
      const { stdout } = await runScript('scripts/simulate/run.ts', '--merge', fileWith(source, 'cjs'), '--seed', '1')
      expect(stdout).toMatch(/converges {2}yes.*lost +(\d+) of \1 acknowledged/s)
    })
  })

if (IS_RELEASE)
  describe('a custom merge', () => {
    test('that concatenates does not converge, and the report shows the broken law', async () => {
      // Truncate the value, which would otherwise grow without bound.
      const { status, stdout } = await simulateText(`
      export const initial = ''
      export const change = (value, edit) => edit.id
      export const lost = () => []
      export default (siblings) => {
        if (siblings.length < 2) throw new Error('called with fewer than two siblings')
        return siblings.join('').slice(-6)
      }`)
      expect([status, stdout]).toEqual([1, expect.stringContaining('converges  NO')])
      expect(stdout).toMatch(/NO {3}their order does not matter: broken \d+ times/)
      expect(stdout).toMatch(/in the order #2, #1: "/)
      expect(stdout).toContain('no violation')
    })

    test('whose edits leave an id only at times is not blamed for the others', async () => {
      const { status, stdout } = await simulateText(`
      export const change = (value, edit) => (edit.number % 2 === 0 ? value : [...value, edit.id])
      export default (siblings) => [...new Set(siblings.flat())].sort()`)
      expect([status, stdout]).toEqual([1, expect.stringMatching(/UNKNOWN: for \d+ of \d+ acknowledged edits/)])
      expect(stdout).not.toContain('not in the last values')
    })

    test('that throws is reported with its input', async () => {
      const { status, stdout } = await simulateText(`export default () => { throw new RangeError('no merge today') }`)
      expect(status).toBe(1)
      expect(stdout).toMatch(/failed {5}seed 1: merge threw RangeError: no merge today; it was given\n +\[/)
      expect(stdout).toContain('conflicts  no merges\n')
    })

    test('that never returns is interrupted', async () => {
      const { status, stdout } = await simulateText(`export default () => { for (;;); }`)
      expect([status, stdout]).toEqual([1, expect.stringMatching(/did not return within 2 s; it was given\n +\[/)])
    })

    test('that returns nothing is reported', async () => {
      const { status, stdout } = await simulateText(`export default (siblings) => { siblings.flat() }`)
      expect([status, stdout]).toEqual([1, expect.stringContaining('is a `return` missing?')])
    })
  })

describe('an unusable module is refused:', () => {
  test('a missing file', async () => {
    const { status, stdout, stderr } = await simulate(join(folder.path, 'none.mjs'))
    expect([status, stdout]).toEqual([2, ''])
    expect(stderr).toContain('there is no ')
    expect(stderr).toContain('export default function merge(siblings)')
  })

  test('a syntax error', async () => {
    const { status, stderr } = await runScript('scripts/simulate/run.ts', '--merge', fileWith('export default ('))
    expect([status, stderr]).toEqual([2, expect.stringContaining('cannot be loaded: SyntaxError')])
  })

  test.for([
    ['no default export', 'export const merge = () => []', 'no function as its default export'],
    ['a default export that is not a function', 'export default 7', 'no function as its default export'],
    ['a change that is not a function', 'export default () => []; export const change = 1', 'change is not a function'],
    [
      'an initial value that is not JSON',
      'export default () => []; export const initial = () => {}',
      'initial is not JSON',
    ],
  ] as const)('%s', async ([, source, why]) => {
    const { status, stdout, stderr } = await simulateText(source)
    expect([status, stdout]).toEqual([2, ''])
    expect(stderr).toContain(why)
    expect(stderr).not.toContain('    at ')
  })
})
