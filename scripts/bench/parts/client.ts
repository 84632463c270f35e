// Connects the client of a source tree, so that a release is measured with its own.

import { pathToFileURL } from 'node:url'
import type * as Client from '../../../src/clients/client/index.ts'
import { sourceOfEntryPoint } from '../../release/checkout.ts'
import type { Session } from './session.ts'

export async function connectClient(
  session: Session,
  root: string,
  nodes: readonly { readonly url: string }[],
): Promise<Client.Client> {
  const { connect } = (await import(pathToFileURL(sourceOfEntryPoint(root, './client')).href)) as typeof Client
  const urls = nodes.map(({ url }) => url)
  const db = await connect(urls, { timeout: '30s' })
  session.onEnd(() => db.close())
  return db
}
