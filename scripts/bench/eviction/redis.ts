// Replays a trace on Redis. `SET NX` is a lookup that counts as a use on a hit and fills the key on a miss, so requests
// can be pipelined. `maxmemory` is adjusted until Redis holds the wanted number of keys.

import { connect } from 'node:net'
import { createInterface } from 'node:readline'
import { startRedisServer } from '../parts/servers.ts'
import type { Session } from '../parts/session.ts'
import { keyOf, type Replayed, type Trace } from './traces.ts'

const VALUE = 'v'.repeat(400)
/** About what Redis allocates for a key with `VALUE`. */
const KEY_BYTES = 500
const PIPELINED = 16
const USED_MEMORY = `EVAL "return tonumber(string.match(redis.call('info','memory'),'used_memory:(%d+)'))" 0`

export async function replayOnRedis(session: Session, policy: string, trace: Trace, keys: number): Promise<Replayed> {
  const server = await startRedisServer(session, ['--save', '', '--appendonly', 'no'])
  const socket = connect(server.port, '127.0.0.1').setNoDelay()
  const lines = createInterface({ input: socket })[Symbol.asyncIterator]()
  const ask = async (commands: readonly string[]): Promise<string[]> => {
    socket.write(commands.map((command) => `${command}\r\n`).join(''))
    const replies: string[] = []
    while (replies.length < commands.length) {
      const line = await lines.next()
      if (line.done || line.value.startsWith('-')) throw new Error(`Redis answered: ${line.value ?? 'nothing'}`)
      replies.push(line.value)
    }
    return replies
  }
  const integerOf = (reply: string | undefined): number => Number(reply?.slice(1))
  try {
    await ask([`CONFIG SET maxmemory-policy ${policy}`, USED_MEMORY])
    let hits = 0
    let maxmemory = 0
    let samples = 0
    let heldSum = 0
    for (let at = 0; at < trace.requests.length; at += PIPELINED) {
      const sets = Array.from(trace.requests.subarray(at, at + PIPELINED), (key) => `SET ${keyOf(key)} ${VALUE} NX`)
      const replies = await ask([`CONFIG SET maxmemory ${Math.round(maxmemory)}`, ...sets, 'DBSIZE'])
      hits += replies.filter((reply) => reply === '$-1').length
      const held = integerOf(replies.at(-1))
      if (maxmemory === 0 && held >= keys) maxmemory = integerOf((await ask([USED_MEMORY]))[0])
      if (maxmemory === 0) continue
      maxmemory += ((keys - held) * KEY_BYTES) / PIPELINED
      heldSum += held
      samples++
    }
    return { hitRatio: hits / trace.requests.length, keys: heldSum / samples }
  } finally {
    socket.destroy()
  }
}
