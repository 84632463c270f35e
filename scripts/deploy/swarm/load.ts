// The client of try.sh, here and for Helm: writes numbered keys through any node until it is stopped, then reads back
// every acknowledged write. The argument is the pause between writes, in milliseconds. It fails if a write is lost, or
// is still refused after all retries.

import { setDefaultCACertificates } from 'node:tls'

setDefaultCACertificates([process.env['QUORATE_TLS_CA'] ?? ''])
const authorization = `Bearer ${process.env['QUORATE_TOKEN']}`
const origin = `${process.env['QUORATE_URL'] ?? 'https://quorate:7480'}/v1/kv/try/${process.env['KEY_PREFIX'] ?? ''}`
const retries = 20
const pauseMs = Number(process.argv[2] ?? 5)
const written: number[] = []
let isStopped = false
let refused = 0
let failed = 0
process.on('SIGTERM', () => {
  isStopped = true
})

async function ask(key: number, options: RequestInit): Promise<{ status: number; body: string }> {
  for (let attempt = 1; ; attempt++) {
    try {
      const answer = await fetch(origin + key, { ...options, signal: AbortSignal.timeout(10_000) })
      const body = await answer.text()
      if (answer.status < 500) return { status: answer.status, body }
      if (attempt === retries) return { status: answer.status, body }
    } catch (error) {
      // The node is shutting down, or DNS still lists one that has stopped.
      if (attempt === retries) return { status: 0, body: String(error) }
    }
    refused++
    await new Promise((resolve) => setTimeout(resolve, 250))
  }
}

for (let key = 0; !isStopped; key++) {
  const { status } = await ask(key, {
    method: 'PUT',
    body: `value ${key}`,
    headers: { authorization, 'idempotency-key': `try-${key}` },
  })
  if (status === 201 || status === 204) written.push(key)
  else failed++
  await new Promise((resolve) => setTimeout(resolve, pauseMs))
}
const lost: string[] = []
for (const key of written) {
  const { status, body } = await ask(key, { headers: { authorization, 'quorate-sloppy': '?0' } })
  if (status !== 200 || body !== `value ${key}`) lost.push(`${key}: ${status} ${body.slice(0, 100)}`)
}
console.log(
  `${written.length} writes acknowledged, ${failed} failed, ${refused} requests sent again, ${lost.length} writes lost`,
)
for (const line of lost.slice(0, 10)) console.log(line)
process.exit(written.length > 0 && failed + lost.length === 0 ? 0 : 1)
