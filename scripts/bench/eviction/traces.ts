// The access traces of the eviction benchmark: files of big-endian 32-bit keys, and a generated one.

import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'

export interface Trace {
  readonly name: string
  readonly requests: Uint32Array
  /** Cache sizes are given as fractions of this number of keys. */
  readonly keys: number
}

export interface Replayed {
  readonly hitRatio: number
  /** The mean number of keys in the cache after it first became full. */
  readonly keys: number
}

/** Reads the first `requestsMax` requests. A file that ends in `.xz` is unpacked with `xz`. */
export function readTrace(file: string, requestsMax: number): Trace {
  const bytes = file.endsWith('.xz') ? unpacked(file) : readFileSync(file)
  if (bytes.length === 0 || bytes.length % 4 !== 0) throw new Error(`${file} is not a sequence of 32-bit keys`)
  const length = Math.min(requestsMax, bytes.length / 4)
  const requests = Uint32Array.from({ length }, (_, i) => bytes.readUInt32BE(4 * i))
  return { name: basename(file).replace(/\..*/, ''), requests, keys: new Set(requests).size }
}

function unpacked(file: string): Buffer {
  const { status, stdout, stderr, error } = spawnSync('xz', ['-dc', '--', file], { maxBuffer: 2 ** 31 })
  if (status !== 0) throw new Error(`xz cannot unpack ${file}: ${error?.message ?? stderr.toString().trim()}`)
  return stdout
}

const ZIPF = { keys: 20_000, exponent: 0.9, period: 20_000, scanned: 4000 }

/** Zipf-distributed requests. The last fifth of every period is a scan of keys that never return. */
export function zipfWithScans(length: number): Trace {
  const random = new SeededRandom('zipf')
  let sum = 0
  const cumulative = Float64Array.from({ length: ZIPF.keys }, (_, rank) => (sum += (rank + 1) ** -ZIPF.exponent))
  const draw = (): number => {
    const wanted = random.next() * sum
    let low = 0
    let high = ZIPF.keys - 1
    while (low < high) {
      const middle = (low + high) >> 1
      if ((cumulative[middle] as number) < wanted) low = middle + 1
      else high = middle
    }
    return low
  }
  const isScan = (i: number): boolean => i % ZIPF.period >= ZIPF.period - ZIPF.scanned
  const requests = Uint32Array.from({ length }, (_, i) => (isScan(i) ? ZIPF.keys + i : draw()))
  return { name: 'Zipf 0.9 with scans', requests, keys: ZIPF.keys }
}

/** All keys have the same length, so that a byte budget is a number of keys. */
export function keyOf(request: number): string {
  return request.toString(16).padStart(8, '0')
}

/** Exact LRU, which Redis approximates by sampling and with a clock of one second. */
export function replayOnLru({ requests }: Trace, keys: number): Replayed {
  const cached = new Set<number>()
  const byAge = cached.values()
  let hits = 0
  for (const request of requests) {
    if (cached.delete(request)) hits++
    else if (cached.size >= keys) cached.delete(byAge.next().value as number)
    cached.add(request)
  }
  return { hitRatio: hits / requests.length, keys }
}
