// Sends requests to the client ports of the members, for the routes of dev mode. Cut peer links do not affect these.
// Invariant: the address always comes from the member table, and redirects are not followed.

import type { X509Certificate } from 'node:crypto'
import { checkServerIdentity, type ConnectionOptions, getCACertificates } from 'node:tls'
import type { Agent, Dispatcher } from 'undici'
import type { MemberStatus } from '../../../support/schemas/status.ts'

/** The most bytes of a member's response that are read. */
export const ANSWER_BYTES_MAX: number = 256 * 1024

export interface MemberRequest {
  readonly method: 'GET' | 'PUT' | 'DELETE'
  readonly path: string
  readonly headers: Readonly<Record<string, string | undefined>>
  readonly body?: string | undefined
  readonly withinMs: number
}

export interface MemberAnswer {
  readonly status: number
  readonly headers: Dispatcher.ResponseData['headers']
  readonly text: string
  readonly truncated: boolean
}

export class MemberPorts {
  readonly #ownCertificate: () => X509Certificate | null
  #agent: { readonly trusts: string | undefined; readonly agent: Agent } | null = null

  constructor(ownCertificate: () => X509Certificate | null) {
    this.#ownCertificate = ownCertificate
  }

  /** Null if the member cannot be reached, or does not answer in time. */
  async ask({ clientUrl }: MemberStatus, { withinMs, body, ...request }: MemberRequest): Promise<MemberAnswer | null> {
    const agent = await this.#currentAgent()
    const signal = AbortSignal.timeout(withinMs)
    try {
      const answer = await agent.request({ ...request, origin: clientUrl, body: body ?? null, signal })
      const chunks: Buffer[] = []
      let bytes = 0
      for await (const chunk of answer.body as AsyncIterable<Buffer>) {
        chunks.push(chunk)
        bytes += chunk.length
        if (bytes > ANSWER_BYTES_MAX) break
      }
      const text = Buffer.concat(chunks).toString('utf8', 0, ANSWER_BYTES_MAX)
      return { status: answer.statusCode, headers: answer.headers, text, truncated: bytes > ANSWER_BYTES_MAX }
    } catch {
      return null
    }
  }

  async close(): Promise<void> {
    await this.#agent?.agent.destroy()
  }

  /** Returns an agent that trusts this node's current certificate, which may be reloaded while the node runs. */
  async #currentAgent(): Promise<Agent> {
    const { Agent } = await import('undici')
    const own = this.#ownCertificate()
    if (this.#agent === null || this.#agent.trusts !== own?.fingerprint256) {
      this.#agent?.agent.close().catch(() => {})
      this.#agent = { trusts: own?.fingerprint256, agent: new Agent(own === null ? {} : { connect: trusting(own) }) }
    }
    return this.#agent.agent
  }
}

/** The nodes of a local cluster share one certificate, which is trusted besides the usual authorities. */
function trusting(
  own: X509Certificate,
): Pick<ConnectionOptions, 'ca' | 'allowPartialTrustChain' | 'checkServerIdentity'> {
  return {
    ca: [own.toString(), ...getCACertificates()],
    allowPartialTrustChain: true,
    checkServerIdentity: (host, presented) =>
      presented.fingerprint256 === own.fingerprint256 ? undefined : checkServerIdentity(host, presented),
  }
}
