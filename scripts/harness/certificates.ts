// Issues certificates at run time, so that the repository holds no private key and no certificate expires.

import { generate } from 'selfsigned'

export interface KeyPair {
  readonly cert: string
  readonly key: string
}

const ALGORITHMS = { keyType: 'ec', algorithm: 'sha256' } as const
let serial = 0

export async function newAuthority(more: Parameters<typeof generate>[1] = {}): Promise<KeyPair> {
  const { cert, private: key } = await generate([{ name: 'commonName', value: `test authority ${++serial}` }], {
    ...ALGORITHMS,
    extensions: [{ name: 'basicConstraints', cA: true, critical: true }],
    ...more,
  })
  return { cert, key }
}

/** A server certificate for `localhost` and 127.0.0.1. */
export async function issue(ca: KeyPair, more: Parameters<typeof generate>[1] = {}): Promise<KeyPair> {
  const altNames = [{ type: 2, value: 'localhost' } as const, { type: 7, ip: '127.0.0.1' } as const]
  const { cert, private: key } = await generate([{ name: 'commonName', value: `node ${++serial}` }], {
    ...ALGORITHMS,
    ca,
    extensions: [{ name: 'subjectAltName', altNames }],
    ...more,
  })
  return { cert, key }
}
