// Preloaded into each node of a run with `--profile`. It starts and stops V8's profilers when the benchmark asks for that
// over the IPC channel.

import { writeFileSync } from 'node:fs'
import { Session } from 'node:inspector/promises'

export type ProfileKind = 'cpuprofile' | 'heapprofile'
export type Question = { readonly start?: ProfileKind; readonly stop?: ProfileKind; readonly file?: string }

const CPU_SAMPLING_MICROSECONDS = 500
/** Without these options V8 reports only the objects that are still alive. */
const HEAP_SAMPLING = { includeObjectsCollectedByMajorGC: true, includeObjectsCollectedByMinorGC: true }

const inspector = new Session()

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
  process.send?.('done')
}

process.on('message', (question) => void answer(question as Question))
