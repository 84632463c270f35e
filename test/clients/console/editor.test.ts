// What the console's editor must not lose, in a real browser against a real node.

import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { launch } from '../../../scripts/harness/chromium.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { seededBytes } from '../../helpers/seeded-bytes.ts'
import { assertNoIncidents, HAS_CHROMIUM, inChromium, loseAnswer, openTab, press, shows, type Tab } from './browser.ts'

describe.skipIf(!HAS_CHROMIUM)(inChromium('the console’s editor'), () => {
  let cluster: TestCluster
  let browser: Browser
  let tab: Tab
  let page: Page

  const urlOf = (bucket: string, key: string): string => `${cluster.urls[0]}/v1/kv/${bucket}/${encodeURIComponent(key)}`
  const put = async (bucket: string, key: string, body: string | Uint8Array, headers = {}): Promise<void> =>
    expect((await fetch(urlOf(bucket, key), { method: 'PUT', body, headers })).ok).toBe(true)
  const configure = (bucket: string, conflict: string): Promise<Response> =>
    fetch(`${cluster.urls[0]}/v1/buckets/${bucket}`, {
      method: 'PUT',
      body: JSON.stringify({ conflict }),
      headers: { 'content-type': 'application/json' },
    })
  const head = (bucket: string, key: string): Promise<Response> => fetch(urlOf(bucket, key), { method: 'HEAD' })
  const textOf = async (bucket: string, key: string): Promise<string> => (await fetch(urlOf(bucket, key))).text()
  const open = async (bucket: string, key: string, on = page): Promise<void> => {
    await on.goto(`${cluster.urls[0]}/console#/data?${new URLSearchParams({ bucket, key }).toString()}`)
    await on.getByRole('heading', { level: 2, name: key.replace(/\W.*/s, '') }).waitFor()
  }
  const editor = () => page.getByRole('textbox', { name: 'Value', exact: true })
  const saved = (on = page): Promise<void> => on.getByRole('status').getByText('Saved').waitFor()

  beforeAll(async () => {
    const args = ['--value-bytes-max=16MiB', '--sibling-bytes-max=16MiB', '--partitions=16']
    cluster = await startCluster({ nodes: 1, memory: true, args })
    await configure('lww', 'lww')
    browser = await launch()
    tab = await openTab(browser, cluster.urls[0])
    page = tab.page
  })

  afterEach(() => assertNoIncidents(tab))

  afterAll(async () => {
    await browser?.close()
    await cluster?.stop()
  })

  test('metadata keeps its bytes, whether they are Latin-1 or UTF-8', async () => {
    const meta = { 'quorate-meta-latin': 'Zo\xeb', 'quorate-meta-utf': 'Zo\xc3\xab' }
    const stored = async (): Promise<object> => Object.fromEntries((await head('both', 'meta')).headers)
    for (const text of ['a', 'b']) await put('both', 'meta', text, meta)
    await open('both', 'meta')
    await page.getByRole('button', { name: 'Keep this one' }).first().click()
    await saved()
    expect(await stored()).toMatchObject({ ...meta, 'quorate-siblings': '1' })
    await press(page, 'Edit')
    await editor().fill('c')
    await press(page, 'Save')
    await saved()
    expect([await textOf('both', 'meta'), await stored()]).toMatchObject(['c', meta])
  })

  test.for([
    ['set', '["<b>red</b>",{"base64":"/w=="}]', '["a","a"]', '["a","b"]'],
    ['zset', '[["<b>red</b>",1.5],["top","inf"]]', '[["a","high"]]', '[["a",2]]'],
  ] as const)('a Redis %s is shown, and an edit keeps it one', async ([type, stored, malformed, edited]) => {
    const contentType = `application/vnd.quorate.${type}+json`
    await put('lww', type, stored, { 'content-type': contentType })
    await open('lww', type)
    await shows(page, '<b>red</b>')
    await press(page, 'Edit')
    await editor().fill(malformed)
    await press(page, 'Save')
    await shows(page, 'set is a list of different strings')
    await editor().fill(edited)
    await press(page, 'Save')
    await saved()
    expect(JSON.parse(await textOf('lww', type))).toEqual(JSON.parse(edited))
    expect((await head('lww', type)).headers.get('content-type')).toBe(contentType)
  })

  test.for(['edited', 'created'])('a draft of a key that is %s outlives a concurrent write', async (key) => {
    if (key === 'edited') await put('lww', key, 'old')
    await open('lww', key)
    if (key === 'edited') await press(page, 'Edit')
    await editor().fill('mine')
    await put('lww', key, 'theirs')
    await press(page, 'Save')
    await page.locator('pre', { hasText: 'theirs' }).waitFor()
    expect([await editor().inputValue(), await textOf('lww', key)]).toEqual(['mine', 'theirs'])
    await press(page, 'Let my change replace it')
    await press(page, 'Save')
    await saved()
    expect(await textOf('lww', key)).toBe('mine')
  })

  test('a draft outlives a read that finds siblings, and does not replace the new one', async () => {
    await put('both', 'draft', 'old')
    await open('both', 'draft')
    await press(page, 'Edit')
    await editor().fill('mine')
    await put('both', 'draft', 'theirs')
    await press(page, 'Read again')
    await shows(page, 'This key has 2 siblings')
    await press(page, 'Save')
    await saved()
    const { siblings } = JSON.parse(await textOf('both', 'draft')) as { siblings: { text: string }[] }
    expect(siblings.map(({ text }) => text).sort()).toEqual(['mine', 'theirs'])
  })

  test('a delete says that a concurrent write has survived it', async () => {
    await put('both', 'survivor', 'old')
    await open('both', 'survivor')
    await press(page, 'Delete…')
    await put('both', 'survivor', 'theirs')
    await press(page, 'Delete key')
    await shows(page, 'A value that someone wrote meanwhile remains')
    await press(page, 'Delete…')
    await press(page, 'Delete key')
    await page.getByRole('status').getByText('Deleted').waitFor()
  })

  test('a save undoes a delete only if the user asks for that', async () => {
    await put('both', 'undone', 'old')
    await open('both', 'undone')
    await press(page, 'Edit')
    await editor().fill('mine')
    await fetch(urlOf('both', 'undone'), { method: 'DELETE' })
    await press(page, 'Save')
    await shows(page, 'Someone has deleted this key')
    expect((await head('both', 'undone')).status).toBe(404)
    await press(page, 'Let my change create it again')
    await press(page, 'Save')
    await saved()
    expect(await textOf('both', 'undone')).toBe('mine')
  })

  test('an unsaved edit outlives a read, and is dropped only after a question', async () => {
    await open('lww', 'unsaved')
    await editor().fill('mine')
    await put('lww', 'unsaved', 'theirs')
    await press(page, 'Read again')
    await shows(page, 'Someone has written this key')
    await page.getByRole('link', { name: 'Members' }).click()
    await press(page, 'Keep editing')
    await page.waitForURL(/key=unsaved/)
    expect(await editor().inputValue()).toBe('mine')
    expect(await page.evaluate(`dispatchEvent(new Event('beforeunload', { cancelable: true }))`)).toBe(false)
    await page.getByRole('link', { name: 'Members' }).click()
    await press(page, 'Discard')
    await shows(page, 'Add a member')
  })

  test('a write whose answer was lost counts once when it is repeated', async () => {
    await configure('sums', 'counter')
    await open('sums', 'lost')
    await shows(page, 'The first change creates it')
    await loseAnswer(page, 'POST')
    await press(page, 'Add')
    await shows(page, 'it counts only once')
    for (const sum of ['1', '2']) {
      await press(page, 'Add')
      await page.locator('output', { hasText: sum }).waitFor()
      expect(JSON.parse(await textOf('sums', 'lost'))).toEqual({ value: Number(sum) })
    }

    await put('both', 'lost', 'old', { 'quorate-ttl': '1h' })
    await open('both', 'lost')
    await press(page, 'Edit')
    await editor().fill('mine')
    await loseAnswer(page, 'PUT')
    await press(page, 'Save')
    await shows(page, 'it counts only once')
    await press(page, 'Save')
    await saved()
    expect(await textOf('both', 'lost')).toBe('mine')
  })

  test('a value disappears when it expires', async () => {
    await put('lww', 'brief', 'old', { 'quorate-ttl': '1h' })
    await using later = await openTab(browser, cluster.urls[0])
    await later.page.clock.install()
    await open('lww', 'brief', later.page)
    await later.page.locator('pre', { hasText: 'old' }).waitFor()
    // The node's clock cannot be moved, so a delete stands in for the expiry there.
    await fetch(urlOf('lww', 'brief'), { method: 'DELETE' })
    const hasExpired = async (): Promise<boolean> => {
      await later.page.clock.fastForward('01:00:00')
      return later.page.getByText('This key has no value').isVisible()
    }
    await expect.poll(hasExpired, { interval: 1000 }).toBe(true)
  })

  test('a listing starts at its first page again, and a deleted bucket loses its mode', async () => {
    await configure('paged', 'lww')
    const ops = Array.from({ length: 101 }, (_, at) => ({ op: 'put', bucket: 'paged', key: `k${at}`, text: '' }))
    await fetch(`${cluster.urls[0]}/v1/batch`, { method: 'POST', body: Buffer.from(JSON.stringify({ ops })) })
    await open('paged', 'k0')
    await press(page, 'Next')
    await page.getByLabel('Key prefix').fill('k10')
    await page.getByRole('region', { name: 'Keys' }).getByText('2 keys').waitFor()
    await page.getByLabel('Key prefix').fill('')
    await shows(page, 'Page 1')
    await press(page, 'Next')
    await fetch(`${cluster.urls[0]}/v1/buckets/paged`, { method: 'DELETE' })
    await page.getByRole('heading', { level: 1, name: 'paged Siblings' }).waitFor()
    await shows(page, 'This bucket is empty')
  })

  test('a file replaces a draft that is not valid, and can be chosen again after an undo', async () => {
    await open('lww', 'file')
    await page.getByRole('button', { name: 'Hex' }).click()
    await editor().fill('not hex')
    const input = page.getByLabel('Use a file')
    const file = { name: 'a.txt', mimeType: 'text/plain', buffer: Buffer.from('from a file') }
    await input.setInputFiles(file)
    await press(page, 'Undo')
    // A browser reports no change if the input still holds the file that the user chooses.
    expect(await input.inputValue()).toBe('')
    await input.setInputFiles(file)
    await press(page, 'Save')
    await saved()
    expect(await textOf('lww', 'file')).toBe('from a file')
  })

  test('a browser whose clock is wrong keeps the expiry of a compressed value', async () => {
    await put('lww', 'skewed', 'not gzip', { 'content-encoding': 'gzip', 'quorate-ttl': '7d' })
    const expires = async (): Promise<number> =>
      Date.parse((await head('lww', 'skewed')).headers.get('quorate-expires') ?? '')
    const before = await expires()
    await using skewed = await openTab(browser, cluster.urls[0])
    await skewed.page.clock.setSystemTime(Date.now() + 86_400_000)
    await skewed.page.reload()
    await open('lww', 'skewed', skewed.page)
    await press(skewed.page, 'Edit')
    await press(skewed.page, 'Save')
    await saved(skewed.page)
    expect(await expires()).toBe(before)
  })

  test('a compressed value that is too large for a batch is described, and can be deleted', async () => {
    await put('lww', 'huge', seededBytes(13 << 20), { 'content-encoding': 'gzip' })
    await open('lww', 'huge')
    await shows(page, 'too large for a browser')
    await shows(page, 'gzip, shown as stored')
    await press(page, 'Delete…')
    await press(page, 'Delete key')
    await shows(page, 'Saving creates it')
    expect((await head('lww', 'huge')).status).toBe(404)
  })

  test('a key with any characters is opened from its link, and saved under the same name', async () => {
    for (const key of ['\uFEFFbom', 'plus+ &key=x#%', '%2e%2e', 'nul\0\r\n', '..\\..', '\u{1F600}']) {
      const bucket = `odd${Buffer.from(key).toString('hex')}`
      await put(bucket, key, 'old')
      await page.goto(`${cluster.urls[0]}/console#/data?bucket=${bucket}`)
      await page.getByRole('heading', { level: 1, name: bucket }).waitFor()
      await page.getByRole('region', { name: 'Keys' }).getByRole('link').click()
      await press(page, 'Edit')
      await editor().fill('new')
      await press(page, 'Save')
      await saved()
      expect(await textOf(bucket, key), key).toBe('new')
    }
  })

  test('an error at the end of a long dialog is scrolled into view', async () => {
    await page.setViewportSize({ width: 375, height: 600 })
    await page.goto(`${cluster.urls[0]}/console#/data`)
    await press(page, 'New bucket')
    await page.getByLabel('Name', { exact: true }).fill('lww')
    await page.keyboard.press('Enter')
    await shows(page, 'already exists')
    const isOnTop = `(({ x, y, height }) => document.elementFromPoint(x + 20, y + height / 2)?.closest('[role=alert]') != null)(document.querySelector('dialog [role=alert]').getBoundingClientRect())`
    await expect.poll(() => page.evaluate(isOnTop)).toBe(true)
    await press(page, 'Cancel')
    await page.setViewportSize({ width: 1360, height: 900 })
  })

  test('a value is typed and written in the API reference', async () => {
    await using docs = await openTab(browser, `${cluster.urls[0]}/docs`)
    await docs.page.getByText('Writes a key', { exact: true }).click()
    await press(docs.page, 'Try it out')
    await docs.page.getByPlaceholder('bucket', { exact: true }).fill('lww')
    await docs.page.getByPlaceholder('key', { exact: true }).fill('tried')
    // Swagger UI takes over typed text only after a pause, and refuses to execute until then.
    const isWritten = async (): Promise<boolean> => {
      await press(docs.page, 'Execute')
      return (await textOf('lww', 'tried')) === 'good day'
    }
    await expect.poll(isWritten, { interval: 500 }).toBe(true)
    expect(docs.incidents).toEqual([])
  })
})
