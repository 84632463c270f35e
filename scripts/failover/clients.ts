// Runs the client configurations of the Redis guide as programs that write without pause, for tests and benchmarks.

import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import type { NodeAddress, TestCluster } from '../../src/tools/testing/index.ts'
import { findPython, NO_REDIS_PY, TOOLS_ENV } from '../harness/redis-tools.ts'
import { until } from '../harness/waiting.ts'

export const LIBRARIES: readonly string[] = ['ioredis', 'node-redis', 'redis-py']
const GUIDE = new URL('../../docs/guides/redis.md', import.meta.url)

/** Both loops set `<library>:<n>` to n, and then print n and their node. They end when their output is closed. */
const JAVASCRIPT = String.raw`
for (let n = 0; ; n++, await new Promise((resolve) => setTimeout(resolve, 20))) {
  try {
    await redis.set(library + ':' + n, String(n))
    process.stdout.write(n + '\n')
    process.stdout.write(/quorate_node:(.*)/.exec(await redis.info('server'))[1] + '\n')
  } catch (error) {
    process.stderr.write(error + '\n')
  }
}`
const PYTHON = `
import itertools, sys, time
from redis import RedisError
for n in itertools.count():
    try:
        redis.set(f'{library}:{n}', n)
        print(n, flush=True)
        print(redis.info('server')['quorate_node'], flush=True)
    except RedisError as error:
        print(repr(error), file=sys.stderr)
    time.sleep(0.02)`

export function sentinelPortOf({ sparePort }: NodeAddress): number {
  return sparePort + 1
}

export function redisFlags(node: NodeAddress): string[] {
  return [`--resp-port=${node.sparePort}`, `--sentinel-port=${sentinelPortOf(node)}`]
}

export class GuideClient {
  readonly library: string
  readonly acknowledged: { readonly n: number; readonly at: number }[] = []
  /** The node that answered last. */
  node = ''
  readonly stop: () => void
  #errors = ''

  constructor(library: string, cluster: TestCluster, security?: { token: string; ca: string; ca_file: string }) {
    this.library = library
    const block = new RegExp(`### ${library}\n\n\`{3}(\\w+)\n([^\`]+)`).exec(readFileSync(GUIDE, 'utf8'))
    if (block === null) throw new Error(`the Redis guide has no configuration for ${library}`)
    const isPython = block[1] === 'python'
    const variables = Object.entries({ library, ...security }).map(
      ([name, value]) => `${isPython ? '' : 'const '}${name} = ${JSON.stringify(value)}`,
    )
    const configuration = (block[2] as string)
      .replace('7489, 7499, 7509', cluster.nodes.map(sentinelPortOf).join())
      .replace("'ioredis'", "'ioredis6'")
      .split('\n')
      .filter((line) => security !== undefined || !/ (?:token|TLS)$/.test(line))
    const source = [...variables, ...configuration, isPython ? PYTHON : JAVASCRIPT].join('\n')
    const program = isPython ? findPython() : process.execPath
    if (program === undefined) throw new Error(NO_REDIS_PY)
    const child = spawn(program, [isPython ? '-c' : '-e', source], { cwd: import.meta.dirname, env: TOOLS_ENV })
    this.stop = () => void child.kill('SIGKILL')
    child.stderr.on('data', (chunk: Buffer) => (this.#errors = (this.#errors + chunk.toString()).slice(-2000)))
    createInterface(child.stdout).on('line', (line) => {
      if (/^\d/.test(line)) this.acknowledged.push({ n: Number(line), at: performance.now() })
      else this.node = line
    })
  }

  /** Waits for ten more acknowledged writes, through another node than `failed`. */
  untilWriting(failed = ''): Promise<void> {
    const wanted = this.acknowledged.length + 10
    return until(
      () => `${this.library} writes; it last used "${this.node}", and reported:\n${this.#errors}`,
      () => this.acknowledged.length >= wanted && this.node !== failed,
      90_000,
    )
  }
}
