// One Redis server as the source of an import: logs in, finds the primaries of a cluster, and reconnects.
//
// Invariant: every command only reads, so it may be sent again. A SCAN cursor means nothing to another process, so a
// lost connection is replaced only if the server's run id is still the same.

import { setTimeout } from 'node:timers/promises'
import { CommandError } from '../../command/exit-status.ts'
import { escapeText } from '../../command/text.ts'
import { reasonOf } from '../../io/system-error.ts'
import { nameOf, type RedisAddress } from './address.ts'
import { type RedisCommand, RedisError, type RedisReply, RedisSocket } from './socket.ts'

const REPLY_BYTES_MAX = 64 * 1024 * 1024
const RESENDS_MAX = 3
const RECONNECT_PAUSE_MS = 500

/** The source cannot be read any further. */
export class SourceError extends CommandError {}

export class RedisServer implements Disposable {
  readonly name: string
  /** Whether it has PEXPIRETIME, which came with Redis 7. */
  hasExpireTime = false
  readonly #address: RedisAddress
  #socket: RedisSocket | null = null
  #runId: string | undefined
  #mode: RedisReply | undefined

  static async open(address: RedisAddress): Promise<RedisServer> {
    const server = new RedisServer(address)
    try {
      await server.#connect()
      return server
    } catch (error) {
      server[Symbol.dispose]()
      throw error
    }
  }

  private constructor(address: RedisAddress) {
    this.#address = address
    this.name = escapeText(nameOf(address))
  }

  async #connect(): Promise<void> {
    const { login, database, tls } = this.#address
    const socket = (this.#socket = new RedisSocket(this.#address))
    const send = async (...words: RedisCommand): Promise<RedisReply | undefined> => {
      try {
        return (await socket.send([words], REPLY_BYTES_MAX))[0]
      } catch (error) {
        const reason = escapeText(reasonOf(error)).slice(0, 200)
        const advice = /certificate/.test(reason)
          ? '--tls-ca adds a certificate to trust'
          : `check the address, and whether it needs ${tls ? 'redis:// without' : 'rediss:// for'} TLS`
        throw new SourceError(`cannot connect to ${this.name}: ${reason}; ${advice}`)
      }
    }
    // The text of this error is left out, because it may repeat the password.
    if (login.length > 0 && (await send('AUTH', ...login.map((word) => word.toString('latin1')))) !== 'OK')
      throw new SourceError(`${this.name} refused the login; check the user name and password, and that it needs one`)
    const hello = await send('HELLO', 2)
    const info = await send('INFO', 'server')
    if (info instanceof RedisError && info.text.startsWith('NOAUTH'))
      throw new SourceError(
        `${this.name} needs a password; put it in REDISCLI_AUTH, or in the URL as redis://:password@host`,
      )
    const fieldOf = (name: string): string | undefined =>
      typeof info === 'string' ? new RegExp(`^${name}:(\\w+)`, 'm').exec(info)?.[1] : undefined
    // Redis 5 has no HELLO, and a later one may deny INFO.
    this.#mode = Array.isArray(hello) ? (hello[hello.indexOf('mode') + 1] as RedisReply) : fieldOf('redis_mode')
    this.#runId = fieldOf('run_id')
    if (this.#mode === 'sentinel') throw new SourceError(`${this.name} is a Sentinel; give the address of its master`)
    if (database !== 0) this.require('SELECT', await send('SELECT', database))
    const expireTime = await send('PEXPIRETIME', '')
    // In a cluster, the key belongs to one of the primaries.
    this.hasExpireTime = !(expireTime instanceof RedisError) || expireTime.text.startsWith('MOVED')
    // From Redis 7.2 on, this keeps the import from changing which keys are evicted first.
    await send('CLIENT', 'NO-TOUCH', 'ON')
  }

  /** The servers that together hold every key. */
  async primaries(): Promise<RedisAddress[]> {
    if (this.#mode !== 'cluster') return [this.#address]
    const [reply] = await this.ask([['CLUSTER', 'SLOTS']])
    const ranges = this.require('CLUSTER SLOTS', reply) as [from: number, to: number, [string | null, number]][]
    const all = ranges.map(([, , [host, port]]) => ({ ...this.#address, host: host || this.#address.host, port }))
    return [...new Map(all.map((address) => [nameOf(address), address])).values()]
  }

  async ask(commands: readonly RedisCommand[], replyBytesMax: number = REPLY_BYTES_MAX): Promise<RedisReply[]> {
    for (let resends = 0; ; resends++) {
      const runId = this.#runId
      try {
        return await (this.#socket as RedisSocket).send(commands, replyBytesMax)
      } catch (error) {
        const lost = `the connection to ${this.name} was lost: ${escapeText(reasonOf(error))}`
        this.#socket?.close()
        if (runId === undefined || resends === RESENDS_MAX) throw new SourceError(lost)
        await setTimeout(RECONNECT_PAUSE_MS)
        await this.#connect().catch(() => Promise.reject(new SourceError(lost)))
        if (this.#runId !== runId) throw new SourceError(`${this.name} was restarted or replaced`)
      }
    }
  }

  /** Throws if the reply is an error. */
  require(command: string, reply: RedisReply | undefined): RedisReply | undefined {
    if (reply instanceof RedisError) throw new SourceError(`${this.name} refused ${command}: ${describe(reply)}`)
    return reply
  }

  [Symbol.dispose](): void {
    this.#socket?.close()
  }
}

function describe({ text }: RedisError): string {
  return escapeText(Buffer.from(text.slice(0, 200), 'latin1').toString())
}
