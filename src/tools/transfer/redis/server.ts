// One Redis server as the source of an import: logs in, finds out what kind of server it is, and reconnects.
//
// Invariant: every command only reads, so it may be sent again. A SCAN cursor means nothing to another process, so a
// lost connection is replaced only if the server's run id is still the same.

import { setTimeout } from 'node:timers/promises'
import { CommandError } from '../../command/exit-status.ts'
import { escapeText } from '../../command/text.ts'
import { nameOf, type RedisAddress } from './address.ts'
import { causeOf, explainFailure } from './connection-failure.ts'
import { type RedisCommand, RedisError, type RedisReply, RedisSocket } from './socket.ts'

const REPLY_BYTES_MAX = 64 * 1024 * 1024
const RESENDS_MAX = 3
const RECONNECT_PAUSE_MS = 500
/** What a server sends instead of the first reply, before it closes the connection. */
const REFUSES_CONNECTION = /^(?:DENIED|ERR max number of clients)/
/** The errors that concern a whole server, and not the key that was asked for. */
const UNAVAILABLE: ReadonlyMap<string, string> = new Map([
  ['LOADING', 'is still loading its data (LOADING); wait until it answers PING'],
  ['MASTERDOWN', 'is a replica whose link to its primary is down (MASTERDOWN); import from the primary'],
  ['BUSY', 'is busy with a script (BUSY); wait until that has ended'],
])

/** The source cannot be read any further. */
export class SourceError extends CommandError {}

export class RedisServer implements Disposable {
  readonly address: RedisAddress
  readonly name: string
  isCluster = false
  isReplica = false
  /** Whether it has PEXPIRETIME, which came with Redis 7. */
  hasExpireTime = false
  /** False once it has turned out to lack HPTTL, which came with Redis 7.4 and Valkey 9. */
  hasFieldExpiry = true
  #socket: RedisSocket | null = null
  #runId: string | undefined
  #isClosed = false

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
    this.address = address
    this.name = escapeText(nameOf(address))
  }

  async #connect(): Promise<void> {
    const { database } = this.address
    this.#socket = new RedisSocket(this.address)
    await this.#logIn()
    await this.#identify()
    if (database !== 0) this.require('SELECT', await this.#setUp('SELECT', database))
    const expireTime = await this.#setUp('PEXPIRETIME', '')
    // In a cluster, the empty key may belong to another primary. MOVED also shows that the command exists.
    this.hasExpireTime = !(expireTime instanceof RedisError) || expireTime.text.startsWith('MOVED')
    // From Redis 7.2 on, this keeps the import from changing which keys are evicted first.
    await this.#setUp('CLIENT', 'NO-TOUCH', 'ON')
  }

  async #logIn(): Promise<void> {
    const { login } = this.address
    if (login.length === 0) return
    const reply = await this.#setUp('AUTH', ...login.map((word) => word.toString('latin1')))
    if (reply === 'OK') return
    // The text of the error is left out, because it may repeat the password.
    const needsNone =
      reply instanceof RedisError && /without any password configured|no password is set/.test(reply.text)
    const advice = needsNone
      ? 'it has no password, so give none in the URL or in REDISCLI_AUTH'
      : 'check the user name and password'
    throw new SourceError(`${this.name} refused the login; ${advice}`)
  }

  async #identify(): Promise<void> {
    const hello = await this.#setUp('HELLO', 2)
    const info = await this.#setUp('INFO')
    if (info instanceof RedisError && info.text.startsWith('NOAUTH'))
      throw new SourceError(
        `${this.name} needs a password; put it in REDISCLI_AUTH, or in the URL as redis://:password@host`,
      )
    const inInfo = (name: string): string | undefined =>
      typeof info === 'string' ? new RegExp(`^${name}:(\\w+)`, 'm').exec(info)?.[1] : undefined
    const inHello = (name: string): RedisReply | undefined =>
      Array.isArray(hello) && hello.includes(name) ? (hello[hello.indexOf(name) + 1] as RedisReply) : undefined
    // Redis 5 has no HELLO, and a later one may deny INFO.
    const mode = inHello('mode') ?? inInfo('(?:redis|server)_mode')
    if (mode === 'sentinel') throw new SourceError(`${this.name} is a Sentinel; give the address of its master`)
    this.isCluster = mode === undefined ? Array.isArray(await this.#setUp('CLUSTER', 'SLOTS')) : mode === 'cluster'
    this.isReplica = inHello('role') === 'replica' || inInfo('role') === 'slave'
    this.#runId = inInfo('run_id')
  }

  /** Sends one command of a new connection. */
  async #setUp(...words: RedisCommand): Promise<RedisReply | undefined> {
    const socket = this.#socket as RedisSocket
    const [reply] = await socket.send([words], REPLY_BYTES_MAX).catch((error: unknown) => {
      throw new SourceError(`cannot connect to ${this.name}: ${explainFailure(error, this.address, socket.stage)}`)
    })
    if (reply instanceof RedisError && REFUSES_CONNECTION.test(reply.text))
      throw new SourceError(`${this.name} refused the connection: ${describe(reply)}`)
    return reply
  }

  /** Sends a pipeline and returns its replies, including errors. Throws if the server cannot serve any key now. */
  async ask(commands: readonly RedisCommand[], replyBytesMax: number = REPLY_BYTES_MAX): Promise<RedisReply[]> {
    const replies = await this.#send(commands, replyBytesMax)
    for (const reply of replies) {
      const state = reply instanceof RedisError ? UNAVAILABLE.get(reply.code) : undefined
      if (state !== undefined) throw new SourceError(`${this.name} ${state}`)
    }
    return replies
  }

  async #send(commands: readonly RedisCommand[], replyBytesMax: number): Promise<RedisReply[]> {
    for (let resends = 0; ; resends++) {
      try {
        return await (this.#socket as RedisSocket).send(commands, replyBytesMax)
      } catch (error) {
        const lost = `the connection to ${this.name} was lost: ${causeOf(error)}`
        this.#socket?.close()
        if (this.#runId === undefined || resends === RESENDS_MAX) throw new SourceError(lost)
        await this.#reconnect(lost)
      }
    }
  }

  async #reconnect(lost: string): Promise<void> {
    const runId = this.#runId
    await setTimeout(RECONNECT_PAUSE_MS)
    if (this.#isClosed) throw new SourceError(lost)
    await this.#connect().catch((error: unknown) => {
      throw error instanceof SourceError ? new SourceError(`${lost}; then ${error.message}`) : error
    })
    if (this.#runId !== runId) throw new SourceError(`${this.name} was restarted or replaced`)
  }

  /** Throws if the reply is an error. */
  require(command: string, reply: RedisReply | undefined): RedisReply | undefined {
    if (reply instanceof RedisError) throw new SourceError(`${this.name} refused ${command}: ${describe(reply)}`)
    return reply
  }

  [Symbol.dispose](): void {
    this.#isClosed = true
    this.#socket?.close()
  }
}

function describe({ text }: RedisError): string {
  return escapeText(Buffer.from(text.slice(0, 200), 'latin1').toString())
}
