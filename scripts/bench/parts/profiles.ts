// Summarizes V8 CPU profiles and sampled allocation profiles: the cost by function and by file, summed over all files.

import { readFileSync } from 'node:fs'
import type { HeapProfiler, Profiler, Runtime } from 'node:inspector'

export interface SummaryOptions {
  readonly top: number
  /** Reports a function's cost with that of its callees. */
  readonly total?: boolean
  /** Reports only the functions whose name contains this text, broken down by caller. */
  readonly callers?: string | undefined
  /** The number of operations that the profiles cover. Costs are then given per operation. */
  readonly operations?: number
}

/** A call stack, innermost function first, and the microseconds or bytes spent in that function itself. */
type Sample = readonly [stack: readonly Runtime.CallFrame[], cost: number]

/** The files must be all `.cpuprofile` or all `.heapprofile`. V8 wrote them, so their format is not validated. */
export function summaryOf(files: readonly string[], { top, total, callers, operations }: SummaryOptions): string {
  const isCpu = files.every((file) => file.endsWith('.cpuprofile'))
  const byFunction = new Map<string, number>()
  const byFile = new Map<string, number>()
  let sum = 0
  for (const file of files) {
    const profile: unknown = JSON.parse(readFileSync(file, 'utf8'))
    const samples = isCpu
      ? cpuSamples(profile as Profiler.Profile)
      : heapSamples((profile as HeapProfiler.SamplingHeapProfile).head, [])
    for (const [stack, cost] of samples) {
      const [frame, caller] = stack
      // The time in `node:inspector` is the start of the profiler itself.
      if (frame === undefined || frame.functionName === '(idle)' || frame.url === 'node:inspector') continue
      sum += cost
      add(byFile, fileOf(frame), cost)
      if (callers === undefined)
        for (const name of new Set((total ? stack : [frame]).map(nameOf))) add(byFunction, name, cost)
      else if (nameOf(frame).includes(callers))
        add(byFunction, `${nameOf(frame)} ← ${caller ? nameOf(caller) : '?'}`, cost)
    }
  }
  const amount = (cost: number): string =>
    `${(cost / (operations ?? 1)).toFixed(isCpu ? 2 : 0)} ${isCpu ? 'µs' : 'bytes'}`
  const list = (title: string, costs: ReadonlyMap<string, number>): string => {
    const lines = [...costs]
      .toSorted(([, a], [, b]) => b - a)
      .slice(0, top)
      .map(([name, cost]) => `${((cost * 100) / sum).toFixed(1).padStart(5)} % ${amount(cost).padStart(16)}  ${name}\n`)
    return `By ${title}, of ${amount(sum)}${operations === undefined ? '' : ' per operation'}:\n${lines.join('')}\n`
  }
  return list('function', byFunction) + (callers === undefined ? list('file', byFile) : '')
}

function* cpuSamples({ nodes, samples = [], timeDeltas = [] }: Profiler.Profile): Generator<Sample> {
  const times = new Map<number, number>()
  for (const [at, id] of samples.entries()) add(times, id, timeDeltas[at] ?? 0)
  const parents = new Map(nodes.flatMap((node) => (node.children ?? []).map((child) => [child, node] as const)))
  for (const node of nodes) {
    const stack = [node.callFrame]
    for (let at = parents.get(node.id); at !== undefined; at = parents.get(at.id)) stack.push(at.callFrame)
    yield [stack, times.get(node.id) ?? 0]
  }
}

function* heapSamples(node: HeapProfiler.SamplingHeapProfileNode, callers: Sample[0]): Generator<Sample> {
  const stack = [node.callFrame, ...callers]
  yield [stack, node.selfSize]
  for (const child of node.children) yield* heapSamples(child, stack)
}

function fileOf({ url, functionName }: Runtime.CallFrame): string {
  if (url === '') return functionName.startsWith('(') ? functionName : '(native)'
  return url.replace(/^.*\/(node_modules|src)\//, '$1/')
}

function nameOf(frame: Runtime.CallFrame): string {
  return `${frame.functionName || '(anonymous)'} ${fileOf(frame)}:${frame.lineNumber + 1}`
}

function add<K>(costs: Map<K, number>, name: K, cost: number): void {
  costs.set(name, (costs.get(name) ?? 0) + cost)
}
