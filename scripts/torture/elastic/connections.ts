// A pool of keep-alive connections to a changing set of nodes. Connections open on demand and carry one request at a
// time. A connection that breaks or times out is never reused.

import { type Answer, HttpConnection } from '../http-connection.ts'

export class Connections {
  readonly #idle = new Map<number, HttpConnection[]>()

  /** Sends a request. Rejects with `NoAnswer`, whose `isSent` says whether the request may have reached the node. */
  async ask(port: number, head: string, body: Buffer | null, withinMs: number): Promise<Answer> {
    const connection = this.#takeIdle(port) ?? (await this.#open(port))
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => connection.close(), withinMs)
      connection.send(head, body, (answer) => {
        clearTimeout(timer)
        if (answer instanceof Error) return reject(new NoAnswer(answer, true))
        this.#idle.get(port)?.push(connection)
        resolve(answer)
      })
    })
  }

  close(): void {
    for (const connection of [...this.#idle.values()].flat()) connection.close()
    this.#idle.clear()
  }

  #takeIdle(port: number): HttpConnection | null {
    const idle = this.#idle.get(port)
    if (idle === undefined) this.#idle.set(port, [])
    for (let one = idle?.pop(); one !== undefined; one = idle?.pop()) if (!one.broken) return one
    return null
  }

  #open(port: number): Promise<HttpConnection> {
    return HttpConnection.open(port).catch((error: unknown) => {
      throw new NoAnswer(error, false)
    })
  }
}

export class NoAnswer extends Error {
  readonly isSent: boolean

  constructor(cause: unknown, isSent: boolean) {
    super(`no answer: ${String(cause)}`, { cause })
    this.name = 'NoAnswer'
    this.isSent = isSent
  }
}
