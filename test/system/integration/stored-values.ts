// Reads what a key holds with plain requests, independently of the code that exports and restores.

import { request } from 'undici'

export interface StoredValue {
  readonly base64: string
  /** The content type, encoding, expiry and metadata. Each character is one byte. */
  readonly headers: Readonly<Record<string, string>>
}

const KEPT_HEADERS = /^(content-type|content-encoding|quorate-expires|quorate-meta-.*)$/

export function keyUrl(origin: string, bucket: string, key: string): string {
  return `${origin}/v1/kv/${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`
}

/** The values of the key, sorted by their bytes. */
export async function storedValues(
  origin: string,
  bucket: string,
  key: string,
  query: string = '',
): Promise<StoredValue[]> {
  const { statusCode, headers, body } = await request(`${keyUrl(origin, bucket, key)}?r=quorum&timeout=60000${query}`)
  const bytes = Buffer.from(await body.arrayBuffer())
  if (statusCode === 404) return []
  if (statusCode === 200) {
    const kept = Object.entries(headers).filter(([name]) => KEPT_HEADERS.test(name))
    return [
      {
        base64: bytes.toString('base64'),
        headers: Object.fromEntries(kept.map(([name, value]) => [name, String(value)])),
      },
    ]
  }
  if (statusCode !== 300) throw new Error(`${key}: ${statusCode} ${bytes.toString()}`)
  const { siblings } = JSON.parse(bytes.toString()) as { siblings: { version: string }[] }
  const all = await Promise.all(siblings.map(({ version }) => storedValues(origin, bucket, key, `&sibling=${version}`)))
  return all.flat().toSorted((a, b) => (a.base64 < b.base64 ? -1 : Number(a.base64 > b.base64)))
}

export async function storedTexts(origin: string, bucket: string, key: string): Promise<string[]> {
  const values = await storedValues(origin, bucket, key)
  return values.map(({ base64 }) => Buffer.from(base64, 'base64').toString()).toSorted()
}

/** Throws unless the request succeeds. */
export async function send(
  method: string,
  url: string,
  body?: string | Buffer,
  headers: Record<string, string> = {},
): Promise<string> {
  const response = await request(url, {
    method,
    headers: { 'quorate-timeout': '60000', ...headers },
    body: body ?? null,
  })
  const text = await response.body.text()
  if (response.statusCode >= 300) throw new Error(`${method} ${url}: ${response.statusCode} ${text}`)
  return text
}

export async function configure(origin: string, bucket: string, settings: object): Promise<void> {
  await send('PUT', `${origin}/v1/buckets/${bucket}`, JSON.stringify(settings), { 'content-type': 'application/json' })
}

/** Writes a key of a standby, as a mirror does. `query` begins with a question mark. */
export async function putAsMirror(
  origin: string,
  bucket: string,
  key: string,
  text: string,
  query = '',
): Promise<void> {
  const { headers } = await fetch(`${origin}/v1/buckets/${encodeURIComponent(bucket)}`, { method: 'HEAD' })
  const epoch = headers.get('quorate-standby-epoch') ?? ''
  await send('PUT', keyUrl(origin, bucket, key) + query, text, { 'quorate-mirror': epoch })
}
