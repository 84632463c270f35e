// Measures the HTTP overhead of a read and a write: the bytes of request and response headers for a minimal client.

import type { CostModel } from '../../../src/capacity/measured.ts'
import { HttpConnection } from '../quorum/http-connection.ts'

const PATH = '/v1/kv/heads/key-12345'
const LINE_ENDS = '\r\n\r\n'.length

export async function headBytes(port: number): Promise<CostModel['clientBytes']> {
  const connection = await HttpConnection.open(port)
  const exchange = (lines: readonly string[], body: Buffer | null): Promise<{ bytes: number; head: string }> =>
    new Promise((resolve, reject) => {
      const request = `${[...lines, `Host: 127.0.0.1:${port}`].join('\r\n')}\r\n\r\n`
      connection.send(request, body, (answer) => {
        if (answer instanceof Error) reject(answer)
        else if (answer.status > 299) reject(new Error(answer.head))
        else resolve({ bytes: request.length + answer.head.length + LINE_ENDS, head: answer.head })
      })
    })
  const body = Buffer.alloc(100, 'v')
  const put = [`PUT ${PATH} HTTP/1.1`, 'Content-Type: application/octet-stream', `Content-Length: ${body.length}`]
  const created = await exchange(put, body)
  const context = /^quorate-context: .*$/im.exec(created.head)?.[0] ?? ''
  const write = await exchange([...put, context], body)
  const read = await exchange([`GET ${PATH} HTTP/1.1`], null)
  connection.close()
  return { write: write.bytes, read: read.bytes }
}
