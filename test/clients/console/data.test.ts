// The Data screen, tokens and the API reference, in a real browser against a real node.

import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, assert, beforeAll, describe, expect, test } from 'vitest'
import { launch } from '../../../scripts/harness/chromium.ts'
import { HANG_MS } from '../../../scripts/harness/waiting.ts'
import { formatAuthFile, hashToken } from '../../../src/tools/cli/startup/auth-file.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { IS_RELEASE } from '../../suites.ts'
import { assertNoIncidents, HAS_CHROMIUM, inChromium, loseAnswer, openTab, press, shows, type Tab } from './browser.ts'
import { startPrefixProxy } from './prefix-proxy.ts'

const JSON_TYPE = { 'content-type': 'application/json' }
const LATEST = { 'quorate-context': 'latest' }
const SCOPES = { admin: ['admin'], reader: ['read:notes'] }

describe.skipIf(!HAS_CHROMIUM)(inChromium('the console on one node'), () => {
  let folder: string
  let cluster: TestCluster
  let browser: Browser
  let tab: Tab
  let page: Page

  const api = (method: string, path: string, body?: string | Uint8Array, headers: object = {}): Promise<Response> =>
    fetch(`${cluster.urls[0]}/v1/${path}`, {
      method,
      headers: { authorization: 'Bearer admin', ...headers },
      ...(body !== undefined && { body }),
    })
  const pathOf = (bucket: string, key: string): string => `kv/${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`
  /** Waits for the headings, so that the next step cannot act on the key that was open before. */
  const open = async (bucket: string, key = '', on = page): Promise<void> => {
    await on.goto(`${cluster.urls[0]}/console#/data?${new URLSearchParams({ bucket, key }).toString()}`)
    for (const name of [bucket, key].filter(Boolean))
      await on.locator('h1, h2').getByText(name, { exact: true }).first().waitFor({ state: 'attached' })
  }
  const signIn = async (on: Page, token: string): Promise<void> => {
    await on.getByLabel('Token').fill(token)
    await press(on, 'Sign in')
  }
  const editor = () => page.getByRole('textbox', { name: 'Value', exact: true })
  const save = async (): Promise<void> => {
    await press(page, 'Save')
    await page.getByRole('button', { name: 'Edit', exact: true }).waitFor()
  }
  const configure = (bucket: string, settings: object): Promise<Response> =>
    api('PUT', `buckets/${bucket}`, JSON.stringify(settings), JSON_TYPE)
  const jsonAt = async (path: string): Promise<unknown> => (await api('GET', path)).json()
  const expiryAt = async (path: string): Promise<string | null> =>
    (await api('HEAD', path)).headers.get('quorate-expires')
  const deleteKey = async (): Promise<void> => {
    await press(page, 'Delete…')
    await press(page, 'Delete key')
  }
  const reports = (text: string): Promise<void> => page.getByRole('status').getByText(text, { exact: true }).waitFor()
  const keyAlerts = () => page.getByRole('region', { name: 'Key', exact: true }).getByRole('alert')
  const alerts = (): Promise<string[]> => keyAlerts().allInnerTexts()
  /** Each token is its own name. */
  const writeTokens = (more: Record<string, string[]> = {}): void => {
    const entries = Object.entries({ ...SCOPES, ...more }).map(([name, scopes]) => ({
      name,
      scopes,
      hash: hashToken(name),
      createdAt: null,
    }))
    writeFileSync(join(folder, 'next'), formatAuthFile(entries), { mode: 0o600 })
    renameSync(join(folder, 'next'), join(folder, 'tokens'))
  }

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'quorate-console-'))
    writeTokens({ first: ['write:drafts'], second: ['write:drafts'], boss: ['admin'] })
    const args = [
      '--auth-file',
      join(folder, 'tokens'),
      '--value-bytes-max=16MiB',
      '--sibling-bytes-max=16MiB',
      '--partitions',
      '16',
    ]
    cluster = await startCluster({ nodes: 1, memory: true, token: 'admin', args })
    browser = await launch()
    tab = await openTab(browser, cluster.urls[0])
    page = tab.page
    await signIn(page, 'admin')
    await shows(page, 'The only member is healthy')
  })

  afterEach(() => assertNoIncidents(tab))

  afterAll(async () => {
    await browser?.close()
    await cluster?.stop()
    rmSync(folder, { recursive: true, force: true })
  })

  test('an ordered bucket is browsed by its slashes', async () => {
    await configure('tree', { conflict: 'lww', ordered: true })
    const keys = ['<img src=x>\n/1', 'acme/', 'acme/notes/2027/plan', 'acme/notes/todo', 'acme/readme', 'm', 'zeta/1']
    for (const key of keys) await api('PUT', pathOf('tree', key), `value of ${key}`)
    const list = page.getByRole('region', { name: 'Keys', exact: true })
    const follow = (name: string) => list.getByRole('link', { name, exact: true }).click()
    const lists = (...names: string[]) =>
      expect.poll(() => list.getByRole('listitem').allTextContents(), { timeout: HANG_MS }).toEqual(names)
    await open('tree')
    await lists('<img src=x>\\n/', 'acme/', 'm', 'zeta/')
    await shows(page, '1 key and 3 folders')
    await follow('acme/')
    await lists('acme/', 'notes/', 'readme')
    await follow('notes/')
    await lists('2027/', 'todo')
    await page.goBack()
    await lists('acme/', 'notes/', 'readme')
    await list.getByText('Descending').click()
    await lists('readme', 'notes/', 'acme/')
    await follow('Top')
    await lists('zeta/', 'm', 'acme/', '<img src=x>\\n/')
    await page.getByLabel('Key prefix').fill('acme/notes/t')
    await lists('todo')
    await follow('todo')
    await shows(page, 'value of acme/notes/todo')
    await lists('todo')
    await page.reload()
    await lists('2027/', 'todo')
    await follow('acme/')
    await lists('acme/', 'notes/', 'readme')
  })

  test('the keys with a prefix are counted, and deleted once that is confirmed', async () => {
    for (const key of ['t+1', 't+2', 't 3']) await api('PUT', pathOf('tenants', key), 'v')
    await open('tenants', 't+1')
    await page.getByLabel('Key prefix').fill('t+')
    await press(page, 'Delete by prefix…')
    await shows(page, 'This deletes 2 keys')
    expect(await page.getByRole('button', { name: 'Delete keys' }).isDisabled()).toBe(true)
    await page.getByLabel('Type t+ to confirm').fill('t+')
    await press(page, 'Delete keys')
    await shows(page, 'No key has this prefix')
    expect(await (await api('GET', 'kv/tenants')).json()).toMatchObject({ keys: ['t 3'] })
  })

  test('the list of buckets estimates their keys and size, and a key that is read once is not hot', async () => {
    for (const key of ['a', 'b']) await api('PUT', pathOf('a-sized', key), 'x'.repeat(100 * 1024))
    await open('a-sized', 'a')
    await press(page, 'Reload the buckets')
    await shows(page, 'about 2 keys, 200 KiB')
    await api('PUT', 'buckets/a-sized', '{"quotaBytes": "300MiB"}', JSON_TYPE)
    await press(page, 'Reload the buckets')
    await shows(page, 'quota 300 MiB')
    const report = { keys: [{ bucket: 'b', key: 'calm', readsPerSecond: 0.3, writesPerSecond: 0 }], unreported: [] }
    await using _route = await page.route('**/v1/hot-keys*', (route) => route.fulfill({ json: report }))
    await page.goto(`${cluster.urls[0]}/console#/overview`)
    await shows(page, 'No key is hot right now')
    // The table covers only the last minute.
    const caller = page.getByRole('table', { name: 'Callers' }).getByText('a-sized').first()
    await expect.poll(() => api('HEAD', pathOf('a-sized', 'a')).then(() => caller.isVisible())).toBe(true)
  })

  test('siblings are shown side by side, and resolved by keeping one or by merging', async () => {
    for (const key of ['kept', 'merged'])
      for (const text of ['milk', 'bread']) await api('PUT', `kv/carts/${key}`, text, { 'quorate-meta-by': text })
    await open('carts', 'kept')
    await shows(page, 'This key has 2 siblings')
    await page
      .locator('.clock', { hasText: /^Vector clock node-\S+:\d/ })
      .first()
      .waitFor()
    const dots = await page
      .locator('.sibling dt:text-is("Version") + dd', { hasText: /^node-\S+:\d+$/ })
      .allInnerTexts()
    expect(dots).toHaveLength(2)
    for (const dot of dots)
      await page.locator('.exchange .versions', { hasText: dot }).first().waitFor({ state: 'attached' })
    await page.locator('.sibling', { hasText: 'milk' }).getByRole('button', { name: 'Keep this one' }).click()
    await page.getByRole('button', { name: 'Edit' }).waitFor()
    const kept = await api('GET', 'kv/carts/kept')
    expect([kept.status, await kept.text(), kept.headers.get('quorate-meta-by')]).toEqual([200, 'milk', 'milk'])
    await shows(page, 'Stored')

    await open('carts', 'merged')
    await page.getByRole('button', { name: 'Merge from this' }).first().click()
    await editor().fill('milk, bread')
    // A write that the page has not seen must survive the merge.
    await api('PUT', 'kv/carts/merged', 'tea')
    await press(page, 'Save')
    await page.locator('.sibling', { hasText: 'tea' }).waitFor()
    const { siblings } = (await (await api('GET', 'kv/carts/merged')).json()) as { siblings: { text: string }[] }
    expect(siblings.map(({ text }) => text).sort()).toEqual(['milk, bread', 'tea'])
  })

  test('keys come in hash order until the index is turned on, and then in byte order in both directions', async () => {
    const keys = Array.from({ length: 120 }, (_, at) => `k${at}`).sort()
    await Promise.all(keys.map((key) => api('PUT', `kv/sorted/${key}`, 'x')))
    const listed = (): Promise<string[]> => page.getByRole('region', { name: 'Keys' }).getByRole('link').allInnerTexts()
    await open('sorted')
    await shows(page, 'Keys come in hash order')
    await press(page, 'Next')
    await press(page, 'Turn the index on')
    await expect.poll(listed).toEqual(keys.slice(0, 100))
    await press(page, 'Next')
    await expect.poll(listed).toEqual(keys.slice(100))
    await press(page, 'Descending')
    await expect.poll(listed).toEqual(keys.toReversed().slice(0, 100))
  })

  test('the live view turns the feed on, shows writes and deletes, and goes on after the bucket is cleared', async () => {
    await api('PUT', 'kv/live/before', 'old')
    await open('live')
    await press(page, 'Live changes')
    await press(page, 'Turn the feed on')
    await shows(page, 'Waiting for changes')
    const row = (text: RegExp) => page.getByRole('table', { name: 'Changes' }).getByRole('row', { name: text }).first()
    await api('PUT', 'kv/live/greeting', '<b>hello</b>')
    await row(/greeting <b>hello<\/b>/).waitFor()
    await api('DELETE', 'kv/live/greeting')
    await row(/greeting Deleted/).waitFor()
    expect(await row(/before/).count()).toBe(0)
    await api('POST', 'buckets/live/clear')
    await shows(page, 'Some changes were skipped')
    const writeAndCount = (): Promise<number> =>
      api('PUT', 'kv/live/after', 'new', LATEST).then(() => row(/after new/).count())
    await expect.poll(writeAndCount, { interval: 200 }).toBe(1)
  })

  test('a bucket is created, a key written with expiry and metadata, edited as hex, and both deleted', async () => {
    await press(page, 'New bucket')
    await page.getByLabel('Name', { exact: true }).fill('made')
    await page.getByRole('radio', { name: /^Last write wins/ }).check()
    await press(page, 'Create bucket')
    await shows(page, 'This bucket is empty')
    await press(page, 'Settings…')
    await page.getByLabel('Default TTL').fill('7d')
    await press(page, 'Save settings')
    await shows(page, 'TTL 7 days')

    await press(page, 'New key')
    await page.getByRole('textbox', { name: 'Key', exact: true }).fill('a/../%2F é')
    await press(page, 'Continue')
    await editor().fill('hi')
    await page.getByLabel('Expires').selectOption('ttl')
    await press(page, 'Add metadata')
    await page.getByLabel('Metadata name').fill('by')
    await page.getByLabel('Metadata value').fill('Zoë 日本')
    await save()
    await shows(page, 'Zoë 日本')
    const path = pathOf('made', 'a/../%2F é')
    const expires = async (): Promise<number> =>
      Date.parse((await api('HEAD', path)).headers.get('quorate-expires') ?? '')
    const before = await expires()
    expect(before - Date.now()).toBeLessThanOrEqual(3_600_000)

    await press(page, 'Edit')
    await page.getByRole('group', { name: 'Edit as' }).getByRole('button', { name: 'Hex' }).click()
    expect(await editor().inputValue()).toBe('68 69')
    await editor().fill('00 ff')
    await save()
    expect([...(await (await api('GET', path)).bytes())]).toEqual([0, 255])
    expect(await expires()).toBe(before)

    await press(page, 'Edit')
    await editor().fill('01')
    await api('PUT', path, 'from elsewhere')
    await press(page, 'Save')
    await shows(page, 'The key has changed since you read it')
    await press(page, 'Cancel')
    await press(page, 'Keep editing')
    expect(await editor().inputValue()).toBe('01')
    await press(page, 'Cancel')
    await press(page, 'Discard')
    await editor().waitFor({ state: 'detached' })
    expect(await alerts()).toEqual([])
    await shows(page, 'from elsewhere')
    await press(page, 'Delete…')
    await press(page, 'Delete key')
    await shows(page, 'This bucket is empty')
    const settings: unknown = await (await api('GET', 'buckets/made')).json()
    await api('PUT', 'kv/made/unseen', 'one')
    await press(page, 'Clear bucket…')
    await page.getByLabel('Type made to confirm').fill('made')
    await press(page, 'Clear bucket')
    await expect.poll(async () => (await api('GET', 'kv/made/unseen')).status).toBe(404)
    expect(await (await api('GET', 'buckets/made')).json()).toEqual(settings)
    await press(page, 'Delete bucket…')
    await page.getByLabel('Type made to confirm').fill('made')
    await press(page, 'Delete bucket')
    await shows(page, 'Choose a bucket')
    expect(await (await api('GET', 'buckets/made')).json()).toMatchObject({ conflict: 'siblings' })
  })

  test('atomic keys, counters, sets and maps are changed by their own operations', async () => {
    for (const conflict of ['atomic', 'counter', 'set', 'map'])
      await api('PUT', `buckets/${conflict}`, JSON.stringify({ conflict }), JSON_TYPE)
    await api('PUT', 'kv/atomic/k', 'one')
    await open('atomic', 'k')
    await press(page, 'Edit')
    await editor().fill('two')
    await save()
    await page.locator('pre', { hasText: 'two' }).waitFor()
    await open('counter', 'k')
    await page.getByLabel('Amount').fill('9007199254740993')
    await press(page, 'Add')
    await shows(page, '9,007,199,254,740,993')
    await open('set', 'k')
    await page.getByLabel('Element').fill('red')
    await press(page, 'Add')
    await press(page, 'Remove red')
    await shows(page, '0 elements')
    await open('map', 'k')
    await page.getByLabel('Field').fill('id')
    await page.getByLabel('Value, as JSON').fill('12345678901234567890')
    await press(page, 'Set')
    await shows(page, '12345678901234567890')
  })

  test.for([
    ['set', { add: ['seen'] }, { add: ['late'] }, ['late']],
    ['map', { set: { seen: 1 } }, { set: { late: 2 } }, { late: 2 }],
  ] as const)('a delete of a %s spares what was added meanwhile', async ([conflict, seen, late, value]) => {
    await configure(conflict, { conflict })
    await api('POST', `kv/${conflict}/spared/update`, JSON.stringify(seen))
    await open(conflict, 'spared')
    await page.getByRole('button', { name: 'Remove seen' }).waitFor()
    await api('POST', `kv/${conflict}/spared/update`, JSON.stringify(late))
    await deleteKey()
    await shows(page, 'wrote meanwhile remains')
    expect(await jsonAt(`kv/${conflict}/spared`)).toEqual({ value })
    await deleteKey()
    await reports('Deleted')
  })

  test('the removal of a field spares a value that was written meanwhile', async () => {
    await configure('map', { conflict: 'map' })
    await api('POST', 'kv/map/field/update', '{"set":{"city":"Oslo"}}')
    await open('map', 'field')
    await shows(page, 'Oslo')
    await api('POST', 'kv/map/field/update', '{"set":{"city":"Rome"}}')
    await press(page, 'Remove city')
    await shows(page, 'since you read it, so it remains')
    expect(await jsonAt('kv/map/field')).toEqual({ value: { city: 'Rome' } })
    await press(page, 'Remove city')
    await shows(page, '0 fields')
  })

  test('a counter that has changed is deleted only if the user insists', async () => {
    await configure('counter', { conflict: 'counter' })
    const count = (): Promise<Response> => api('POST', 'kv/counter/busy/increment', '{"by":5}')
    await count()
    await open('counter', 'busy')
    await page.locator('output', { hasText: '5' }).waitFor()
    await count()
    await deleteKey()
    await shows(page, 'so nothing was deleted')
    expect(await jsonAt('kv/counter/busy')).toEqual({ value: 10 })
    await count()
    await press(page, 'Delete it, whatever it has counted')
    await reports('Deleted')
    await press(page, 'Add')
    await deleteKey()
    await reports('Deleted')
    expect((await api('GET', 'kv/counter/busy')).status).toBe(404)
  })

  test.for([
    ['lww', '1h', '7d'],
    ['lww', 'none', '7d'],
    ...(IS_RELEASE ? [['atomic', '1h', 'none'] as const] : []),
  ] as const)('a save in an %s bucket keeps a touch from %s to %s', async ([conflict, before, after]) => {
    await configure(conflict, { conflict })
    const path = `kv/${conflict}/touched-${before}`
    await api('PUT', `${path}?ttl=${before}`, 'old')
    await open(conflict, `touched-${before}`)
    await press(page, 'Edit')
    await editor().fill('new')
    expect((await api('POST', `${path}/touch?ttl=${after}`)).status).toBe(204)
    const touched = await expiryAt(path)
    await save()
    expect([await (await api('GET', path)).text(), await expiryAt(path)]).toEqual(['new', touched])
  })

  test('a save takes the present expiry where the node cannot keep it', async () => {
    const daysLeft = async (path: string): Promise<number> =>
      Math.round((Date.parse((await expiryAt(path)) ?? '') - Date.now()) / 86_400_000)
    await api('PUT', 'kv/carts/renewed?ttl=1h', 'old')
    await open('carts', 'renewed')
    await press(page, 'Edit')
    await api('PUT', 'kv/carts/renewed?ttl=7d', 'old', LATEST)
    await press(page, 'Read again')
    await press(page, 'Let my change replace it')
    await save()
    expect(await daysLeft('kv/carts/renewed')).toBe(7)
  })

  test.for([
    ['lww', 'touch?ttl=7d', undefined],
    ['atomic', 'touch?ttl=none', undefined],
    ['set', 'update?ttl=7d', '{"remove":["other"]}'],
  ] as const)('a delete in mode %s asks again if the key was renewed meanwhile', async ([conflict, renewal, body]) => {
    await configure(conflict, { conflict })
    const path = `kv/${conflict}/renewed`
    await (body ? api('POST', `${path}/update?ttl=1h`, '{"add":["a"]}') : api('PUT', `${path}?ttl=1h`, 'old'))
    await open(conflict, 'renewed')
    await press(page, 'Delete…')
    await api('POST', `${path}/${renewal}`, body)
    await press(page, 'Delete key')
    await shows(page, 'Someone has renewed this key')
    expect((await api('HEAD', path)).status).toBe(200)
    // A key that is renewed all the time can still be deleted.
    await api('POST', `${path}/${renewal.replace(/=.*/, '=9d')}`, body)
    await press(page, 'Delete anyway')
    await reports('Deleted')
    expect((await api('HEAD', path)).status).toBe(404)
  })

  test('a save with its own expiry asks again if the key was renewed meanwhile', async () => {
    await configure('lww', { conflict: 'lww' })
    await api('PUT', 'kv/lww/extended?ttl=1h', 'old')
    await open('lww', 'extended')
    await press(page, 'Edit')
    await page.getByLabel('Expires').selectOption('none')
    await api('POST', 'kv/lww/extended/touch?ttl=7d')
    const touched = await expiryAt('kv/lww/extended')
    await press(page, 'Save')
    await shows(page, /It now expires on .* in 7 days/)
    expect(await expiryAt('kv/lww/extended')).toBe(touched)
    await press(page, 'Save anyway')
    await reports('Saved')
    expect(await expiryAt('kv/lww/extended')).toBeNull()
  })

  test('a field is set only over the value that the page has shown', async () => {
    await configure('map', { conflict: 'map' })
    const set = (fields: object): Promise<Response> =>
      api('POST', 'kv/map/user/update', JSON.stringify({ set: fields }))
    await set({ city: 'Oslo' })
    await open('map', 'user')
    for (const [field, other] of [
      ['city', 'changed'],
      ['job', 'created'],
    ] as const) {
      await page.getByLabel('Field').fill(field)
      await page.getByLabel('Value, as JSON').fill('mine')
      await set({ [field]: other })
      await press(page, 'Set')
      await shows(page, `This replaces the value "${other}"`)
      await shows(page, 'so nothing was written')
      expect(await jsonAt('kv/map/user')).toMatchObject({ value: { [field]: other } })
      // A change of another field is no conflict.
      await set({ last: field })
      await press(page, 'Set')
      await page
        .getByRole('listitem')
        .filter({ hasText: `${field}"mine"` })
        .waitFor()
    }
    await page.getByLabel('Field').fill('city')
    await page.getByLabel('Value, as JSON').fill('{ "zip": 1 }')
    await loseAnswer(page, 'POST')
    await press(page, 'Set')
    await shows(page, 'may or may not have been carried out')
    await press(page, 'Set')
    await page.getByRole('listitem').filter({ hasText: 'zip' }).waitFor()
    expect(await alerts()).toEqual([])
    expect(await jsonAt('kv/map/user')).toEqual({ value: { city: { zip: 1 }, job: 'mine', last: 'job' } })
  })

  test('a bucket that was replaced while its dialog was open loses no keys', async () => {
    const dialogs = [
      ['Clear bucket…', 'Clear bucket', 'swapped', 'so this request did nothing'],
      ['Delete bucket…', 'Delete bucket', 'swapped', 'so this request did nothing'],
      ['Delete by prefix…', 'Delete keys', 'k', 'has another mode now'],
    ] as const
    await open('swapped')
    await page.getByLabel('Key prefix').fill('k')
    for (const [index, [opener, button, word, refusal]] of dialogs.entries()) {
      await page.getByRole('heading', { level: 1, name: index === 1 ? 'Last write wins' : 'Siblings' }).waitFor()
      await press(page, opener)
      await page.getByLabel(`Type ${word} to confirm`).fill(word)
      await page.getByRole('button', { name: button, exact: true, disabled: false }).waitFor()
      await api('DELETE', 'buckets/swapped')
      await configure('swapped', { conflict: index === 1 ? 'siblings' : 'lww' })
      await api('PUT', 'kv/swapped/k', 'theirs')
      await press(page, button)
      await shows(page, refusal)
      expect((await api('HEAD', 'kv/swapped/k')).status).toBe(200)
      await press(page, 'Cancel')
    }
  })

  test('"Turn the feed on" leaves a feed that someone has configured meanwhile', async () => {
    await open('fed')
    await press(page, 'Live changes')
    await using _route = await page.route('**/v1/buckets/fed', async (route) => {
      if (route.request().method() === 'PUT') await configure('fed', { changesSeconds: '7d' })
      await route.fallback()
    })
    await press(page, 'Turn the feed on')
    await shows(page, 'change feed for')
    expect(await jsonAt('buckets/fed')).toMatchObject({ changesSeconds: 7 * 86_400 })
  })

  test('a standby is marked, and its advice lets a refused draft be saved', async () => {
    await configure('spare', { standby: true })
    await open('spare', 'k')
    await page.getByRole('heading', { level: 1, name: 'Standby' }).waitFor()
    await shows(page, 'This bucket is a standby')
    await editor().fill('mine')
    await press(page, 'Save')
    await keyAlerts().getByText('turn off “Standby” in the bucket’s Settings to fail over').waitFor()
    await press(page, 'Settings…')
    await page.getByRole('checkbox', { name: 'Standby' }).uncheck()
    await press(page, 'Save settings')
    await keyAlerts().waitFor({ state: 'detached' })
    expect(await page.getByRole('main').innerText()).not.toMatch(/is a standby|Standby/)
    await save()
    expect(await (await api('GET', 'kv/spare/k')).text()).toBe('mine')
  })

  test('a failover that has not stopped the mirror says so', async () => {
    await configure('cut-off', { standby: true })
    await open('cut-off')
    // This is the answer of a node that cannot reach the other members.
    await using _route = await page.route('**/v1/buckets/cut-off', async (route) => {
      if (route.request().method() !== 'PUT') return route.fallback()
      const response = await route.fetch()
      await route.fulfill({ response, headers: { ...response.headers(), 'quorate-other-writer': 'possible' } })
    })
    await press(page, 'Settings…')
    await page.getByRole('checkbox', { name: 'Standby' }).uncheck()
    await press(page, 'Save settings')
    await shows(page, 'the mirror may go on writing through the others')
    await press(page, 'Cancel')
  })

  test('a full bucket is marked, and its advice lets a refused draft be saved', async () => {
    await api('PUT', 'kv/tight/large', 'x'.repeat(4096))
    await configure('tight', { quotaBytes: '2KiB' })
    // A write that has waited too long for the bucket's size is admitted.
    await expect.poll(async () => (await api('PUT', 'kv/tight/probe', 'x'.repeat(300))).status).toBe(507)
    await open('tight', 'k')
    await page.getByRole('heading', { level: 1, name: 'Full' }).waitFor()
    await shows(page, 'its quota is 2 KiB')
    await editor().fill('mine')
    await press(page, 'Save')
    await keyAlerts().getByText('raise “Quota” in the bucket’s Settings').waitFor()
    await press(page, 'Settings…')
    await page.getByLabel('Quota').fill('1MiB')
    await press(page, 'Save settings')
    await keyAlerts().waitFor({ state: 'detached' })
    expect(await page.getByRole('main').innerText()).not.toMatch(/is full|Full/)
    await save()
    expect(await (await api('GET', 'kv/tight/k')).text()).toBe('mine')
  })

  test('a bucket at its ceiling is marked as full, although it is below its quota', async () => {
    await configure('queue-at-ceiling', { quotaBytes: '2KiB' })
    const json = { keys: 0, bytes: 0, unreported: [], heldBytes: 2 ** 21, deletedBytes: 2 ** 21, ceilingBytes: 2 ** 20 }
    await using _route = await page.route('**/v1/buckets/queue-at-ceiling/size', (route) => route.fulfill({ json }))
    await open('queue-at-ceiling')
    await page.getByRole('heading', { level: 1, name: 'Full' }).waitFor()
    await shows(page, 'With its deleted keys and overhead it takes about 2 MiB')
  })

  test('an error about a draft goes when the draft is changed, unless the write may have applied', async () => {
    await open('mended', 'k')
    await press(page, 'Hex')
    for (const button of ['Save', 'Text']) {
      await editor().fill('not hex')
      await press(page, button)
      await keyAlerts().waitFor()
      await editor().fill('00')
      await keyAlerts().waitFor({ state: 'detached' })
    }
    await loseAnswer(page, 'PUT')
    await press(page, 'Save')
    await keyAlerts().waitFor()
    await editor().fill('01')
    await press(page, 'Add metadata')
    await page.getByLabel('Metadata name').waitFor()
    expect(await alerts()).toEqual([expect.stringContaining('may or may not have been carried out')])
    await press(page, 'Save')
    await shows(page, 'This key has 2 siblings')
  })

  test('a file brings its own content type, and an undo brings the earlier one back', async () => {
    await api('PUT', 'kv/files/logo', '{}', JSON_TYPE)
    await open('files', 'logo')
    await press(page, 'Edit')
    const file = { name: 'logo.png', mimeType: 'image/png', buffer: Buffer.from('png') }
    await page.getByLabel('Use a file').setInputFiles(file)
    await press(page, 'Undo')
    expect(await page.getByLabel('Content type').inputValue()).toBe('application/json')
    await page.getByLabel('Use a file').setInputFiles(file)
    await save()
    expect((await api('HEAD', 'kv/files/logo')).headers.get('content-type')).toBe('image/png')
  })

  test('only the result of the latest action is shown', async () => {
    await configure('lww', { conflict: 'lww' })
    await api('PUT', 'kv/lww/latest', 'old')
    await open('lww', 'latest')
    await press(page, 'Delete…')
    await api('PUT', 'kv/lww/latest', 'theirs')
    await press(page, 'Delete key')
    await shows(page, 'so nothing was deleted')
    await press(page, 'Edit')
    await save()
    await reports('Saved')
    expect(await alerts()).toEqual([])
    await api('DELETE', 'kv/lww/latest')
    await deleteKey()
    await reports('The key was already gone')
  })

  test.for(IS_RELEASE ? ['lww', 'atomic', 'counter'] : ['lww'])(
    'a delete in mode %s is repeated after a lost answer',
    async (conflict) => {
      await configure(conflict, { conflict })
      const path = `kv/${conflict}/lost`
      await (conflict === 'counter' ? api('POST', `${path}/increment`, '{"by":1}') : api('PUT', path, 'old'))
      await open(conflict, 'lost')
      await loseAnswer(page, 'DELETE')
      await deleteKey()
      await shows(page, 'may or may not have been carried out')
      await deleteKey()
      await reports('Deleted')
      expect(await alerts()).toEqual([])
    },
  )

  test('a save whose answer was lost is not blamed on someone else', async () => {
    await configure('lww', { conflict: 'lww' })
    await api('PUT', 'kv/lww/mine', 'old')
    await open('lww', 'mine')
    await press(page, 'Edit')
    await editor().fill('new')
    await loseAnswer(page, 'PUT')
    await press(page, 'Save')
    await shows(page, 'may or may not have been carried out')
    await press(page, 'Read again')
    await shows(page, 'Your unanswered request, or someone else, has written this key')
    await save()
    await reports('Saved')
  })

  test('"New bucket" leaves a bucket with keys as it is, and can be repeated after a lost answer', async () => {
    await api('PUT', 'kv/in-use/k', 'v')
    const before = await jsonAt('buckets/in-use')
    await open('')
    await press(page, 'New bucket')
    await page.getByLabel('Name', { exact: true }).fill('in-use')
    await page.getByText('Replication and expiry').click()
    await page.getByLabel('Default TTL').fill('1m')
    await press(page, 'Create bucket')
    await shows(page, 'A bucket of this name already exists')
    expect(await jsonAt('buckets/in-use')).toEqual(before)
    await page.getByLabel('Name', { exact: true }).fill('fresh')
    await loseAnswer(page, 'PUT')
    await press(page, 'Create bucket')
    await shows(page, 'may or may not have been carried out')
    await press(page, 'Create bucket')
    await shows(page, 'TTL 60 s')
  })

  test('the settings dialog speaks of its own fields and units, and keeps them through a conflict', async () => {
    await configure('sized', { preset: 'cache', maxBytes: '64MiB', ttlSeconds: '7d' })
    await open('sized')
    await press(page, 'Settings…')
    const [size, ttl] = [page.getByLabel('Size per node'), page.getByLabel('Default TTL')]
    expect([await size.inputValue(), await ttl.inputValue()]).toEqual(['64MiB', '7d'])
    await size.fill('much')
    await press(page, 'Save settings')
    await shows(page, '“Size per node” must be a size of at least 1KiB')
    await size.fill('1GB')
    await configure('sized', { ttlSeconds: '1h' })
    await press(page, 'Save settings')
    await shows(page, '“Default TTL” is now 1h')
    await loseAnswer(page, 'PUT')
    await press(page, 'Save settings')
    await shows(page, 'may or may not have been carried out')
    await press(page, 'Save settings')
    await size.waitFor({ state: 'detached' })
    expect(await jsonAt('buckets/sized')).toMatchObject({ maxBytes: 1e9, ttlSeconds: 3600 })
  })

  test('what was typed outlives a revoked token and a lost scope', async () => {
    await using own = await openTab(browser, `${cluster.urls[0]}/console#/data?bucket=drafts&key=k`)
    const on = own.page
    const draft = on.getByRole('textbox', { name: 'Value', exact: true })
    // The page asks for its token's scopes only every 15 seconds.
    await on.clock.install()
    const showsSoon = (text: string): Promise<void> =>
      expect
        .poll(() => on.clock.fastForward(15_000).then(() => on.getByText(text).isVisible()), {
          interval: 200,
        })
        .toBe(true)
    await signIn(on, 'first')
    await draft.fill('typed')
    writeTokens({ second: ['write:drafts'], boss: ['admin'] })
    await showsSoon('Your unsaved change is kept')
    expect(await draft.isVisible()).toBe(false)
    await signIn(on, 'second')
    await shows(on, 'second')
    writeTokens({ second: ['monitor'], boss: ['admin'] })
    await showsSoon('This token may no longer write')
    expect(await draft.inputValue()).toBe('typed')
    writeTokens({ boss: ['admin'] })
    await showsSoon('Your unsaved change is kept')
    await signIn(on, 'boss')
    await press(on, 'Save')
    await on.locator('pre', { hasText: 'typed' }).waitFor()

    await press(on, 'New bucket')
    await on.getByLabel('Name', { exact: true }).fill('half')
    writeTokens()
    await showsSoon('no longer accepts your token')
    await on.keyboard.press('Escape')
    await signIn(on, 'admin')
    await on.getByLabel('Name', { exact: true }).press('End')
    expect(await on.getByLabel('Name', { exact: true }).inputValue()).toBe('half')
    expect(own.incidents).toEqual([])
  })

  test('the console works over TLS, behind a proxy with a path prefix', async () => {
    using proxy = await startPrefixProxy(cluster.urls[0], '/ops/quorate')
    await using behind = await openTab(browser, `${proxy.url}/`, { ignoreHTTPSErrors: true })
    const on = behind.page
    await signIn(on, 'admin')
    await shows(on, 'The only member is healthy')
    await on.goto(`${proxy.url}/console/#/data?bucket=proxied&key=a%2Fb`)
    await on.getByRole('textbox', { name: 'Value', exact: true }).fill('through')
    await press(on, 'Save')
    await on.locator('pre', { hasText: 'through' }).waitFor()
    expect(await (await api('GET', pathOf('proxied', 'a/b'))).text()).toBe('through')
    if (IS_RELEASE) {
      await on.getByRole('link', { name: 'API', exact: true }).click()
      await shows(on, 'Liveness probe')
    }
    expect([proxy.strays, behind.incidents]).toEqual([[], []])
  })

  test('a value that is empty or compressed is shown, and saved again byte for byte', async () => {
    await api('PUT', 'kv/odd/empty', '')
    await open('odd', 'empty')
    await shows(page, 'The value is empty')
    await api('PUT', 'kv/odd/packed', gzipSync('hello'), { 'content-encoding': 'gzip' })
    await open('odd', 'packed')
    await shows(page, '1f 8b 08')
    await press(page, 'Edit')
    await save()
    const packed = await api('GET', 'kv/odd/packed')
    expect([packed.headers.get('content-encoding'), await packed.text()]).toEqual(['gzip', 'hello'])
  })

  test('markup in a bucket name, key, value, type and metadata stays text', async () => {
    const markup = (place: string): string => `"><img src=x onerror=alert('${place}')><script>alert(1)</script>`
    const [bucket, key] = [markup('bucket'), `${markup('key')}\u202e\n`]
    const headers = { 'content-type': `text/html; x=${markup('type')}`, 'quorate-meta-note': markup('meta') }
    await api('PUT', pathOf(bucket, key), markup('value'), headers)
    await open('')
    await press(page, 'Reload the buckets')
    await page.getByRole('link', { name: markup('bucket') }).click()
    await page.getByRole('link', { name: `${markup('key')}` }).click()
    for (const place of ['value', 'type', 'meta']) await shows(page, markup(place))
    await shows(page, '\\u{202e}')
    expect(await page.locator('#app img, #app script').count()).toBe(0)
  })

  test('a stored page that is opened directly runs no script and does not share the console’s origin', async () => {
    await api('PUT', 'kv/site/index', '<script>document.title = "ran"</script><p>stored</p>', {
      'content-type': 'text/html',
    })
    const extraHTTPHeaders = { authorization: 'Bearer admin' }
    await using stored = await openTab(browser, `${cluster.urls[0]}/v1/kv/site/index`, { extraHTTPHeaders })
    await shows(stored.page, 'stored')
    expect([await stored.page.title(), await stored.page.evaluate('origin')]).toEqual(['', 'null'])
  })

  if (IS_RELEASE)
    test('a value of 16 MiB is fetched and shown in parts, and can be downloaded whole', async () => {
      const value = Buffer.alloc(16 << 20, 'a')
      value.write('second part', 32 << 10)
      await api('PUT', 'kv/large/value', value)
      const response = page.waitForResponse(/\/v1\/kv\/large\/value/)
      await open('large', 'value')
      expect((await response).headers()['content-length']).toBe(String(128 << 10))
      await press(page, 'Next part')
      await shows(page, 'second part')
      expect((await page.locator('pre').innerText()).length).toBe(32 << 10)
      const download = page.waitForEvent('download')
      await press(page, 'Download')
      expect(readFileSync(await (await download).path()).equals(value)).toBe(true)
    })

  if (IS_RELEASE)
    test('a large bucket is browsed one page at a time, and by prefix', async () => {
      const ops = Array.from({ length: 1000 }, (_, index) => ({
        op: 'put',
        bucket: 'many',
        key: `k${index}`,
        text: '',
      }))
      await api('POST', 'batch', JSON.stringify({ ops }), JSON_TYPE)
      await open('many')
      const keys = page.getByRole('region', { name: 'Keys' }).getByRole('link')
      await shows(page, 'Page 1')
      const first = await keys.allInnerTexts()
      await press(page, 'Next')
      await shows(page, 'Page 2')
      await keys.first().waitFor()
      expect(new Set([...first, ...(await keys.allInnerTexts())]).size).toBe(200)
      await page.getByLabel('Key prefix').fill('k99')
      await shows(page, '11 keys')
    })

  test('a read-only token is offered no way to write, and the node refuses a write with it', async () => {
    await api('PUT', 'kv/notes/todo', 'buy milk')
    await using reader = await openTab(browser, `${cluster.urls[0]}/console`)
    const on = reader.page
    await signIn(on, 'wrong')
    await shows(on, 'does not accept the token')
    await signIn(on, 'reader')
    await shows(on, 'need a token with the')
    expect(await on.getByRole('navigation').getByRole('link').allInnerTexts()).toEqual([
      'Overview',
      'Data',
      'Members',
      'API',
    ])
    await on.getByRole('link', { name: 'Members' }).click()
    await shows(on, 'needs a token with the admin scope')
    expect(await on.getByRole('main').getByRole('button').count()).toBe(0)
    await open('notes', 'todo', on)
    await shows(on, 'buy milk')
    expect(await on.getByRole('region', { name: 'Buckets' }).getByRole('link').count()).toBe(1)
    expect(await on.getByRole('button', { name: /New|Edit|Delete|Save|Settings/ }).count()).toBe(0)
    const write = `fetch('v1/kv/notes/todo', { method: 'PUT', body: 'x', headers: { authorization: 'Bearer ' + sessionStorage['quorate-token'] } }).then((r) => r.status)`
    expect(await on.evaluate(write)).toBe(403)
    await press(on, 'Sign out reader')
    await shows(on, 'Sign in to Quorate')
    expect(reader.incidents).toEqual([])
  })

  if (IS_RELEASE)
    test('the buttons of a member keep apart when they wrap on a phone', async () => {
      await page.setViewportSize({ width: 360, height: 740 })
      await page.goto(`${cluster.urls[0]}/console#/members`)
      const above = await page.getByRole('button', { name: 'Weight node-0' }).boundingBox()
      const below = await page.getByRole('button', { name: 'Remove node-0' }).boundingBox()
      await page.setViewportSize({ width: 1360, height: 900 })
      assert(above && below)
      expect(below.y - above.y - above.height).toBeGreaterThanOrEqual(6)
    })

  test('an atomic bucket is not described by the quorum settings that it ignores', async () => {
    await api('PUT', 'buckets/exact', '{"conflict": "atomic", "sloppy": true, "r": 1}', JSON_TYPE)
    await open('exact')
    await shows(page, 'N=3 · majority quorums · no fallbacks · durable')
  })

  test.for([
    [
      'hash',
      '[["age","7"],[{"base64":"/w=="},"<b>"]]',
      'hash with 2 fields',
      ['age', '7', '/w==binary, in base64', '<b>'],
    ],
    ['set', '["red"]', 'set with 1 member', ['red']],
    ['zset', '[["ada",1.5],["bob","inf"]]', 'sorted set with 2 members', ['ada', '1.5', 'bob', 'inf']],
  ] as const)('a Redis %s is shown as a table, and as JSON on request', async ([type, stored, title, cells]) => {
    await api('PUT', pathOf('redis', type), stored, { 'content-type': `application/vnd.quorate.${type}+json` })
    await open('redis', type)
    await shows(page, `A Redis ${title}`)
    expect(await page.getByRole('table', { name: 'Redis' }).getByRole('cell').allTextContents()).toEqual(cells)
    await press(page, 'JSON')
    expect(JSON.parse(await page.getByRole('group', { name: 'Value' }).innerText())).toEqual(JSON.parse(stored))
  })

  test('a long Redis set is cut and can be filtered, and a malformed one is shown as it is', async () => {
    const headers = { 'content-type': 'application/vnd.quorate.set+json' }
    await api('PUT', pathOf('redis', 'long'), JSON.stringify(Array.from({ length: 150 }, (_, i) => `m${i}`)), headers)
    await api('PUT', pathOf('redis', 'malformed'), '["twice","twice"]', headers)
    await open('redis', 'long')
    await shows(page, '50 more')
    await page.getByLabel('Filter', { exact: true }).fill('m149')
    await shows(page, 'm149')
    await open('redis', 'malformed')
    await shows(page, '"twice"')
  })

  if (IS_RELEASE)
    test('no screen scrolls sideways on a phone', async () => {
      await page.setViewportSize({ width: 360, height: 740 })
      const screens = {
        overview: 'Hot keys',
        'data?bucket=carts&key=phone': 'Saving creates it',
        'data?bucket=carts': 'Delete bucket…',
        members: 'Add a member',
        playground: '0 links cut',
      }
      for (const [screen, text] of Object.entries(screens)) {
        await page.goto(`${cluster.urls[0]}/console#/${screen}`)
        await shows(page, text)
        expect(await page.evaluate('document.documentElement.scrollWidth'), screen).toBeLessThanOrEqual(360)
      }
      await page.setViewportSize({ width: 1360, height: 900 })
    })

  test('the list of keys is one stop of the Tab key, and the arrow keys move in it', async () => {
    for (const key of ['a', 'b', 'c']) await api('PUT', pathOf('tabs', key), 'x')
    await open('tabs', 'a')
    const keys = page.getByRole('region', { name: 'Keys' })
    await keys.getByText('3 keys').waitFor()
    await page.getByLabel('Key prefix').focus()
    const visited: string[] = []
    for (const key of ['Tab', 'End', 'ArrowUp', 'Home', 'ArrowDown', 'Tab']) {
      await page.keyboard.press(key)
      visited.push(await keys.locator(':focus').innerText())
    }
    expect(visited).toEqual(['a', 'c', 'b', 'a', 'b', 'Turn the index on'])
  })

  if (IS_RELEASE)
    test('the table of a receipt fits on a phone', async () => {
      await api('PUT', pathOf('phone', 'k'), 'x')
      await using phone = await openTab(browser, `${cluster.urls[0]}/console`, {
        viewport: { width: 360, height: 800 },
      })
      await signIn(phone.page, 'admin')
      await open('phone', 'k', phone.page)
      const table = await phone.page.getByRole('table', { name: 'Replicas' }).boundingBox()
      assert(table !== null)
      expect(table.x + table.width).toBeLessThan(360)
    })

  if (IS_RELEASE)
    test('the API reference follows the system’s theme while it is open', async () => {
      await using docs = await openTab(browser, `${cluster.urls[0]}/docs`, { colorScheme: 'light' })
      await docs.page.emulateMedia({ colorScheme: 'dark' })
      await expect.poll(() => docs.page.locator('html').getAttribute('class')).toBe('dark-mode')
    })

  if (IS_RELEASE)
    test('the API reference renders without a token and without another origin', async () => {
      await using docs = await openTab(browser, `${cluster.urls[0]}/docs`)
      await docs.page.getByText('Liveness probe').click()
      await press(docs.page, 'Try it out')
      await press(docs.page, 'Execute')
      await docs.page.locator('.live-responses-table', { hasText: 'node-0' }).waitFor()
      expect(docs.incidents).toEqual([])
    })
})
