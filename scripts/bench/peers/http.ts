// Callers that send one HTTP request for each operation, to a Quorate node or to the bare server.

import type { Session } from '../parts/session.ts'
import { type Answer, HttpConnection } from '../quorum/http-connection.ts'
import type { Caller } from './workload.ts'

export const BUCKET = 'bench'
const CONTEXT = /\r\nquorate-context: *([\w-]+)/i

export interface HttpStyle {
  /** What every receipt must report. */
  readonly guarantee: 'strict' | 'linearizable'
  /** What a PUT sends as `Quorate-Context`: the context from the key's last PUT, `latest`, or nothing. */
  readonly context: 'carried' | 'latest' | 'none'
  /** The value that every GET returns, for a server that stores nothing. */
  readonly constant?: Buffer
}

/** Sends a request for a path in the bucket. `headers` are complete lines. */
export type Send = (method: string, path: string, headers: string, body: Buffer | null) => Promise<Answer>

/** One keep-alive connection. A request rejects unless it gets a 2xx status and a receipt with this guarantee. */
export function httpSender(session: Session, port: number, guarantee: HttpStyle['guarantee']): Send {
  const receipt = `guarantee="${guarantee}"`
  let connection: HttpConnection | null = null
  session.onEnd(() => connection?.close())
  return async (method, path, headers, body) => {
    // A server closes connections that are idle while other stores are measured.
    const open = connection?.broken === false ? connection : (connection = await HttpConnection.open(port))
    const content = body === null ? '' : `Content-Type: application/octet-stream\r\nContent-Length: ${body.length}\r\n`
    const head = `${method} /v1/kv/${BUCKET}/${path} HTTP/1.1\r\nHost: 127.0.0.1:${port}\r\n${content}${headers}\r\n`
    const answer = await new Promise<Answer | Error>((resolve) => open.send(head, body, resolve))
    if (answer instanceof Error) throw answer
    if (answer.status < 300 && answer.head.includes(receipt)) return answer
    throw new Error(`${method} ${path} got a wrong response:\n${answer.head}\n${answer.body.toString()}`)
  }
}

export function httpCaller(session: Session, port: number, { guarantee, context, constant }: HttpStyle): Caller {
  const send = httpSender(session, port, guarantee)
  const carried = new Map<string, string | undefined>()
  return (operation, [{ key, value }]) => {
    if (operation === 'get') {
      return async () => {
        const { body } = await send('GET', key, '', null)
        if (!body.equals(constant ?? value)) throw new Error(`GET ${key} returned a wrong value`)
      }
    }
    return async () => {
      const given = context === 'latest' ? context : carried.get(key)
      const { head } = await send('PUT', key, given === undefined ? '' : `Quorate-Context: ${given}\r\n`, value)
      if (context === 'carried') carried.set(key, CONTEXT.exec(head)?.[1])
    }
  }
}
