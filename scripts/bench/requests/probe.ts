// Preloaded into each node under test, of any release. It answers the benchmark's questions over the IPC channel: how
// many heap bytes the node has allocated, and what V8's profilers recorded. Until a profiler starts, it costs only one
// reading of the heap statistics around each garbage collection.

import { writeFileSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import { GCProfiler, getHeapStatistics } from 'node:v8'

export type ProfileKind = 'cpuprofile' | 'heapprofile'
/** Every question is answered with the bytes allocated so far. */
export type Question = { readonly start?: ProfileKind; readonly stop?: ProfileKind; readonly file?: string }

const CPU_SAMPLING_MICROSECONDS = 500
/** Without these options V8 reports only the objects that are still alive. */
const HEAP_SAMPLING = { includeObjectsCollectedByMajorGC: true, includeObjectsCollectedByMinorGC: true }

const collections = new GCProfiler()
const inspector = new Session()
let freedBytes = 0

/** Whatever was allocated is either still on the heap or was freed by a collection. */
function allocatedBytes(): number {
  for (const { beforeGC, afterGC } of collections.stop().statistics)
    freedBytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize
  collections.start()
  return freedBytes + getHeapStatistics().used_heap_size
}

async function answer({ start, stop, file = '' }: Question): Promise<void> {
  if (start !== undefined) inspector.connect()
  if (start === 'cpuprofile') {
    await inspector.post('Profiler.enable')
    await inspector.post('Profiler.setSamplingInterval', { interval: CPU_SAMPLING_MICROSECONDS })
    await inspector.post('Profiler.start')
  } else if (start === 'heapprofile') await inspector.post('HeapProfiler.startSampling', HEAP_SAMPLING)
  if (stop !== undefined) {
    const stopping =
      stop === 'cpuprofile' ? inspector.post('Profiler.stop') : inspector.post('HeapProfiler.stopSampling')
    writeFileSync(file, JSON.stringify((await stopping).profile))
    inspector.disconnect()
  }
  process.send?.(allocatedBytes())
}

collections.start()
process.on('message', (question) => void answer(question as Question))
