// Pages of other origins use real nodes from a real browser. Only node-0 runs with `--allowed-origins`.

import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Browser } from 'playwright-core'
import { beforeAll, describe, expect, test } from 'vitest'
import { launch } from '../../../scripts/harness/chromium.ts'
import { hashToken } from '../../../src/tools/cli/startup/auth-file.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { HAS_CHROMIUM, inChromium, openTab } from '../../clients/console/browser.ts'

const TOKEN = 'token-of-the-page'
const AUTHORIZED = { authorization: `Bearer ${TOKEN}` }

/** Runs in the page. Each result is `blocked` if the browser withholds the response. */
async function useKey({ url, headers }: { url: string; headers: Record<string, string> }): Promise<object> {
  const attempt = (init: RequestInit): Promise<unknown> =>
    fetch(url, init).then(
      async (answer) => ({ ...Object.fromEntries(answer.headers), status: answer.status, text: await answer.text() }),
      () => 'blocked',
    )
  const follow = async (): Promise<string> => {
    const stream = await fetch(`${url}/watch`, { headers: { ...headers, accept: 'text/event-stream' } })
    const context = (await fetch(url, { headers })).headers.get('quorate-context') ?? ''
    await fetch(url, { method: 'PUT', headers: { ...headers, 'quorate-context': context }, body: 'second' })
    let events = ''
    for await (const text of stream.body?.pipeThrough(new TextDecoderStream()) ?? []) {
      events += text
      if (events.includes('"second"')) break
    }
    return events
  }
  return {
    write: await attempt({ method: 'PUT', headers: { ...headers, 'quorate-meta-by': 'page' }, body: 'first' }),
    read: await attempt({ headers }),
    events: await follow().catch(() => 'blocked'),
    sibling: await attempt({ method: 'PUT', headers: { ...headers, prefer: 'return=representation' }, body: 'third' }),
    withoutToken: await attempt({}),
    withCookies: await attempt({ headers, credentials: 'include' }),
  }
}

describe.skipIf(!HAS_CHROMIUM)(inChromium('pages of other origins'), () => {
  let cluster: TestCluster
  let browser: Browser
  let port: number

  beforeAll(async () => {
    await using stack = new AsyncDisposableStack()
    const pages = stack.use(createServer((_, response) => response.setHeader('content-type', 'text/html').end()))
    await once(pages.listen(0, '127.0.0.1'), 'listening')
    port = (pages.address() as AddressInfo).port
    const folder = mkdtempSync(join(tmpdir(), 'quorate-origins-'))
    stack.defer(() => rmSync(folder, { recursive: true }))
    const authFile = join(folder, 'auth.json')
    writeFileSync(authFile, JSON.stringify({ tokens: [{ name: 'page', sha256: hashToken(TOKEN), scopes: ['admin'] }] }))
    cluster = await startCluster({
      nodes: 2,
      token: TOKEN,
      env: { QUORATE_AUTH_FILE: authFile },
      args: ({ index }) => (index === 0 ? [`--allowed-origins=http://localhost:${port}`] : []),
    })
    stack.use(cluster)
    browser = stack.use(await launch())
    const started = stack.move()
    return () => started.disposeAsync()
  })

  test('an allowed page writes with a token, reads the context and the receipt, and follows a watch', async () => {
    await using tab = await openTab(browser, `http://localhost:${port}`)
    const url = `${cluster.urls[0]}/v1/kv/b/allowed`
    const headers: Record<string, unknown> = {
      'quorate-context': expect.stringMatching(/^[\w-]+$/) as unknown,
      'quorate-receipt': expect.stringContaining('node="node-0"') as unknown,
    }
    expect(await tab.page.evaluate(useKey, { url, headers: AUTHORIZED })).toMatchObject({
      write: { status: 201, ...headers },
      read: { status: 200, text: 'first', 'quorate-meta-by': 'page', ...headers },
      events: expect.stringMatching(/"first".*"second"/s) as unknown,
      sibling: { 'quorate-siblings': '2', vary: 'Accept, Origin' },
      withoutToken: { status: 401 },
      withCookies: 'blocked',
    })
  })

  test.for([
    ['a page of another origin', '127.0.0.1', 0],
    ['the same page at a node without the option', 'localhost', 1],
  ] as const)('%s can do none of that', async ([, host, node]) => {
    await using tab = await openTab(browser, `http://${host}:${port}`)
    const url = `${cluster.urls[node]}/v1/kv/b/refused`
    const results = await tab.page.evaluate(useKey, { url, headers: AUTHORIZED })
    expect(new Set(Object.values(results))).toEqual(new Set(['blocked']))
    expect((await fetch(url, { headers: AUTHORIZED })).status).toBe(404)
  })
})
