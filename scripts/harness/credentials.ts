// Writes the certificate and the token file of a cluster with TLS and access control.

import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { issue, newAuthority } from './certificates.ts'
import { MAIN, WITHOUT_SETTINGS } from './node-process.ts'

/** The client options of the same names. The token has the `admin` scope. */
export interface Credentials {
  readonly token: string
  readonly ca: string
}

/** `flags` make a node use the files, and encrypt its links. */
export async function writeCredentials(folder: string): Promise<Credentials & { readonly flags: readonly string[] }> {
  const authority = await newAuthority()
  const { cert, key } = await issue(authority)
  const certFile = join(folder, 'cert.pem')
  const keyFile = join(folder, 'key.pem')
  const authFile = join(folder, 'auth.json')
  writeFileSync(certFile, cert)
  writeFileSync(keyFile, key, { mode: 0o600 })
  const create = [MAIN, 'token', 'create', '--auth-file', authFile, '--name', 'harness', '--scope', 'admin']
  const { stdout } = await promisify(execFile)(process.execPath, create, { env: WITHOUT_SETTINGS })
  const secret = 'the secret of a test cluster'
  const flags = ['--tls-cert', certFile, '--tls-key', keyFile, '--auth-file', authFile, '--secret', secret]
  return { token: stdout.trim(), ca: authority.cert, flags }
}
