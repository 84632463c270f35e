// The Overview, Playground and Members screens, in a real browser against five real nodes.

import { once } from 'node:events'
import { connect } from 'node:net'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { launch } from '../../../scripts/harness/chromium.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import type { DevRepairStatus } from '../../../src/support/schemas/status.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { assertNoIncidents, HAS_CHROMIUM, inChromium, openTab, press, shows, type Tab } from './browser.ts'

describe.skipIf(!HAS_CHROMIUM)(inChromium('the console on five nodes'), () => {
  let cluster: TestCluster
  let browser: Browser
  let tab: Tab
  let page: Page

  const goTo = (name: string): Promise<void> => page.getByRole('navigation').getByRole('link', { name }).click()
  const rowOf = (member: string) => page.getByRole('table', { name: 'Members' }).getByRole('row', { name: member })
  const put = (path: string, body: string): Promise<Response> =>
    fetch(`${cluster.urls[0]}/v1/${path}`, { method: 'PUT', body, headers: { 'content-type': 'application/json' } })
  const untilIsolated = async (index: number): Promise<void> => {
    const isIsolated = async (): Promise<boolean> => {
      const text = await (await fetch(`${cluster.urls[index]}/v1/cluster`)).text()
      return text.match(/"status":"unreachable"/g)?.length === 4
    }
    await until(`node-${index} is isolated`, isIsolated)
  }
  /** The bucket lasts for one test, because its replication factor would count in the plans of later tests. */
  const createBucket = async (name: string, settings: object): Promise<void> => {
    expect((await put(`buckets/${name}`, JSON.stringify(settings))).ok).toBe(true)
    onTestFinished(async () => {
      expect((await fetch(`${cluster.urls[0]}/v1/buckets/${name}`, { method: 'DELETE' })).ok).toBe(true)
    })
  }

  beforeAll(async () => {
    cluster = await startCluster({
      nodes: 5,
      args: ({ index, sparePort }) => ['--partitions=64', `--zone=zone-${index}`, `--resp-port=${sparePort}`],
    })
    browser = await launch()
    tab = await openTab(browser, cluster.urls[0])
    page = tab.page
    await shows(page, 'All 5 members are healthy')
  })

  afterEach(() => assertNoIncidents(tab))

  afterAll(async () => {
    await browser?.close()
    await cluster?.stop()
  })

  test('the overview shows the traffic and the hot keys of other members', async () => {
    const isShown = async (): Promise<boolean> => {
      const read = async (): Promise<string> => (await fetch(`${cluster.urls[3]}/v1/kv/pages/%3Cb%3Ehome`)).text()
      await Promise.all(Array.from({ length: 20 }, read))
      const requests = await page.getByRole('region', { name: 'Requests' }).innerText()
      return /Reads [1-9]/.test(requests) && page.getByRole('link', { name: '<b>home' }).isVisible()
    }
    await until('the reads are shown', isShown)
    await shows(page, 'Zone zone-3')
    const isRedisShown = async (): Promise<boolean> => {
      await once(connect(cluster.node(2).sparePort, '127.0.0.1').end('GET k\r\n').resume(), 'close')
      return /Redis [1-9]/.test(await page.getByRole('region', { name: 'Requests' }).innerText())
    }
    await until('the Redis commands are shown', isRedisShown)
  })

  test('the overview lists the Redis commands that other members have refused', async () => {
    for (const node of [2, 3])
      await once(connect(cluster.node(node).sparePort, '127.0.0.1').end('LPUSH k v\r\n').resume(), 'close')
    const row = page.getByRole('table', { name: 'Refused Redis commands' }).getByRole('row', { name: 'lpush' })
    const isShown = async (): Promise<boolean> => /unknown command.*node-2 and node-3\s+2$/s.test(await row.innerText())
    await until('both refusals are shown', isShown)
  })

  test('the overview shows the values that the serving node has on disk', async () => {
    await createBucket('files', { n: 5, values: 'disk' })
    await put('kv/files/one', 'x'.repeat(300 * 1024))
    const text = (): Promise<string> => page.getByRole('region', { name: 'Storage' }).innerText()
    await until('the value is shown', async () => /Values on disk\s+300/.test(await text()))
  })

  test('a plan says that it counts the replicas of every replication factor in use', async () => {
    await createBucket('wide', { n: 5 })
    await goTo('Members')
    await press(page, 'Weight node-1')
    await page.getByRole('textbox', { name: 'Weight' }).fill('2')
    await shows(page, `of ${64 * (3 + 5)} partition replicas will move`)
    await shows(page, 'summed over the replication factors that buckets use: 3 and 5')
    await press(page, 'Cancel')
    await goTo('Overview')
  })

  test('a killed node and its return are shown, also on a page that is opened afterwards', async () => {
    await createBucket('late', { w: 1 })
    await cluster.kill(3)
    await shows(page, 'node-3 is unreachable, but every partition still has a majority')
    const health = page.getByRole('region', { name: 'Health' })
    await health.getByRole('link', { name: 'Go to Members' }).waitFor()
    expect(await health.innerText()).not.toMatch(/quorate cluster|POST/)
    await shows(page, /No errors in the \d+ s that this tab has watched/)
    await rowOf('node-3').getByText('Unreachable').waitFor()
    await cluster.restart(3)
    await rowOf('node-3').getByText('Up', { exact: true }).waitFor()
    await using late = await openTab(browser, `${cluster.urls[1]}/console`)
    const events = late.page.getByRole('region', { name: 'Recent events' })
    await events.getByRole('listitem').first().waitFor()
    expect(await events.getByRole('listitem').count()).toBeLessThanOrEqual(8)
    // A busy machine adds events of its own.
    const showAll = events.getByRole('button', { name: 'Show all' })
    const isListed = async (): Promise<boolean> => {
      if (await showAll.isVisible()) await showAll.click()
      return /node-3 is reachable again.*node-3 became unreachable.*"late" was configured/s.test(
        await events.innerText(),
      )
    }
    await until('the events are listed, newest first', isListed)
    expect(late.incidents).toEqual([])
  })

  test('a member has a page with its details, traffic, alerts and events, which a link opens', async () => {
    await rowOf('node-2').getByRole('link').click()
    await page.getByRole('heading', { level: 1, name: 'node-2' }).waitFor()
    await page.reload()
    const region = (name: string) => page.getByRole('region', { name })
    const details = await region('Details').innerText()
    for (const fact of [cluster.urls[2], 'zone-2', 'Reachable from node-0', 'of 64 partitions'])
      expect(details).toContain(fact)
    await region('Resources').getByRole('meter', { name: 'Disk of node-2' }).waitFor()
    expect(await region('Storage').getByRole('link').getAttribute('href')).toBe(
      `${cluster.urls[2]}/console#/members?member=node-2`,
    )
    const isShown = async (): Promise<boolean> => {
      await (await fetch(`${cluster.urls[2]}/v1/kv/pages/home`)).text()
      await put('kv/pages/other', '1')
      return /Reads [1-9].*Writes 0/s.test(await region('Requests').innerText())
    }
    await until('only the requests of node-2 are shown', isShown)
    await press(page, 'Leave node-2')
    await shows(page, 'partition replicas will move')
    await press(page, 'Cancel')

    await cluster.kill(2)
    await page.getByRole('list', { name: 'Alerts' }).getByText('node-2 is unreachable').waitFor()
    await region('Recent events').getByText('node-2 became unreachable').first().waitFor()
    expect(await region('Recent events').innerText()).not.toContain('node-3')
    await cluster.restart(2)

    await page.goto(`${cluster.urls[0]}/console#/members?member=node-0`)
    await region('Storage').getByText('Values on disk', { exact: true }).waitFor()
    await page.goto(`${cluster.urls[0]}/console#/members?member=%3Cb%3Enobody`)
    await shows(page, 'The cluster has no member of this name')
    await goTo('Overview')
  })

  test('the guided walk runs from start to end by keyboard', async () => {
    await goTo('Playground')
    await page.getByRole('button', { name: 'Start the walk' }).focus()
    const step = async (outcome: string | RegExp): Promise<void> => {
      await page.locator('button.primary:focus[aria-disabled=false]').waitFor()
      await page.keyboard.press('Enter')
      await shows(page, outcome)
    }
    await step('Step 1 of 7')
    await step('3 replicas stored “milk”')
    await step('takes the other for dead')
    await step('keeps a hint')
    await shows(page, /6 links cut, [1-9] hints? waiting/)
    await step('the phone reads “milk, eggs”, and the laptop “milk, bread”')
    await step('This is hinted handoff')
    await step('Neither write overwrote the other. The read returns 2 siblings')
    await shows(page, 'Siblings (HTTP 300)')
    await shows(page, /^Vector clock \S+:\S+, \S+:/)
    await page.locator('.chips code', { hasText: /^milk, eggs \S+:\d+$/ }).waitFor()
    await step('The walk is complete')
    const key = await page.getByLabel('Key', { exact: true }).inputValue()
    const cart = await fetch(`${cluster.urls[2]}/v1/kv/playground/${key}?r=all`)
    expect([cart.status, await cart.text()]).toEqual([200, 'bread, eggs, milk'])
  })

  test('links are cut and healed by clicking, and a request goes through the chosen member', async () => {
    await goTo('Playground')
    const link = page.getByRole('switch', { name: /node-0 and node-1|node-1 and node-0/ })
    await link.click()
    await goTo('Overview')
    await shows(page, 'The link node-0 ↔ node-1 is down')
    await goTo('Playground')
    await link.click()
    await shows(page, '0 links cut')

    await page.getByLabel('Through').selectOption('node-2')
    await press(page, 'Isolate node-2')
    await untilIsolated(2)
    await page.getByLabel('Key', { exact: true }).fill('alone')
    await press(page, 'Write')
    await shows(page, 'Failed (HTTP 503)')
    await page.getByLabel('W', { exact: true }).selectOption('one')
    await press(page, 'Write')
    await page.locator('.exchange', { hasText: /alone through node-2.*20[14]/ }).waitFor()
    await press(page, 'Heal all')
    await shows(page, '0 links cut, 0 hints waiting')
    await cluster.heal()
  })

  test('repairs are paused and resumed by clicking, and a delivered hint leaves an event', async () => {
    const hasSwitches = (handoff: boolean, antiEntropy: boolean) => async (): Promise<boolean> => {
      const { members } = (await (await fetch(`${cluster.urls[3]}/v1/dev/repair`)).json()) as DevRepairStatus
      return members.every((one) => one.handoff === handoff && one.antiEntropy === antiEntropy)
    }
    await goTo('Playground')
    await page.getByLabel('Hinted handoff').uncheck()
    await page.getByLabel('Anti-entropy').uncheck()
    await until('both repairs are paused', hasSwitches(false, false))
    await page.getByLabel('Through').selectOption('node-0')
    await press(page, 'Isolate node-0')
    await shows(page, '4 links cut')
    // A write to members that still count as alive would get its hints only after the heal, and on other nodes.
    await untilIsolated(0)
    await page.getByLabel('Key', { exact: true }).fill('paused')
    await page.getByLabel('W', { exact: true }).selectOption('one')
    await press(page, 'Write')
    await page.locator('.exchange', { hasText: /paused through node-0.*20[14]/ }).waitFor()
    await press(page, 'Heal all')
    await shows(page, /0 links cut, [1-9] hints? waiting/)
    await page.getByLabel('Hinted handoff').check()
    await shows(page, '0 links cut, 0 hints waiting')
    await page.getByLabel('Anti-entropy').check()
    await until('both repairs run', hasSwitches(true, true))
    await goTo('Overview')
    await page.getByRole('button', { name: /^Show all \d+$/ }).click()
    await shows(page, /node-0 delivered \d+ hints? to node-/)
    await cluster.heal()
  })

  test('a replica loses its copy by a click, and a walk of the Merkle trees brings it back', async () => {
    await goTo('Playground')
    await page.getByLabel('Anti-entropy').uncheck()
    expect((await put('kv/playground/lost?w=all&sloppy=false', '1')).status).toBe(201)
    await page.getByLabel('Key', { exact: true }).fill('lost')
    await shows(page, 'Write the key “lost”')
    await shows(page, 'The roots are equal')
    await page
      .getByLabel('Copies')
      .locator('.versions', { hasText: /^node-\S+:\d+$/ })
      .first()
      .waitFor()
    await page.getByRole('button', { name: 'Lose the copy' }).first().click()
    await shows(page, 'The clocks are equal but the roots differ')
    await page.getByRole('button', { name: 'Lose the copy' }).last().click()
    await shows(page, 'cannot-lose-copy (HTTP 409)')
    await page.getByLabel('Anti-entropy').check()
    await shows(page, 'It compared 33 digests, fetched 1 record and repaired 1.')
    await shows(page, 'The roots are equal')
  })

  test('a change that does not fit names what is lacking, and starts only by force', async () => {
    await using tab = await openTab(browser, `${cluster.urls[0]}/console#/members`)
    await tab.page.route('**/v1/cluster/plan', async (route) => {
      const lacksRoom = [{ member: 'node-2', resource: 'disk', bytes: 5 << 20 }]
      await route.fulfill({ json: { ...((await (await route.fetch()).json()) as object), lacksRoom } })
    })
    await tab.page.route('**/members/node-3/leave', (route) => route.fulfill({ json: {} }))
    await press(tab.page, 'Leave node-3')
    await shows(tab.page, /node-2 lacks about 5(?:\.0+)?\sMiB of disk space/)
    expect(await tab.page.getByRole('button', { name: 'Confirm and start' }).isDisabled()).toBe(true)
    await tab.page.getByLabel('Go ahead without room').check()
    const sent = tab.page.waitForRequest('**/members/node-3/leave')
    await press(tab.page, 'Confirm and start')
    expect((await sent).postDataJSON()).toEqual({ force: true })
  })

  test('a weight change, a leave and a removal each show a plan, and start only when confirmed', async () => {
    await goTo('Members')
    await shows(page, /quorate start --join 127\.0\.0\.1:\d+/)
    await press(page, 'Weight node-1')
    await page.getByRole('textbox', { name: 'Weight' }).fill('2')
    await shows(page, /of 192 partition replicas will move/)
    expect(await (await fetch(`${cluster.urls[0]}/v1/cluster`)).text()).not.toContain('"weight":2')
    await press(page, 'Confirm and start')
    await shows(page, 'node-1 has its new weight')

    await press(page, 'Leave node-3')
    await shows(page, 'Every partition keeps its quorum')
    await press(page, 'Confirm and start')
    await shows(page, 'node-3 has left the cluster')
    await until('node-3 has exited', () => !cluster.node(3).running)

    await cluster.kill(4)
    await rowOf('node-4').getByText('Unreachable').waitFor()
    await fetch(`${cluster.urls[0]}/v1/buckets/spare`, { method: 'PUT', body: '{"conflict":"lww"}' })
    await page.goto(`${cluster.urls[0]}/console#/data?bucket=spare`)
    await press(page, 'Delete bucket…')
    await page.getByLabel('Type spare to confirm').fill('spare')
    await press(page, 'Delete bucket')
    await page.getByLabel('Go ahead without the unreachable members').check()
    await press(page, 'Delete bucket')
    await shows(page, 'Choose a bucket')
    await goTo('Members')
    await press(page, 'Leave node-2')
    await shows(page, 'node-4 is unreachable. The change cannot finish')
    await press(page, 'Cancel')
    await press(page, 'Remove node-4')
    await shows(page, /partition replicas will move/)
    expect(await page.getByRole('button', { name: 'Confirm and start' }).isDisabled()).toBe(true)
    await page.getByLabel('Type node-4 to confirm').fill('node-4')
    await press(page, 'Confirm and start')
    await shows(page, 'node-4 has been removed')
    await page.goto(`${cluster.urls[0]}/console#/members?member=node-4`)
    await shows(page, 'node-4 was removed from the cluster')
    await goTo('Members')

    await press(page, 'Leave node-2')
    await shows(page, 'its keys will have fewer copies')
    await press(page, 'Cancel')
  })

  test('a member is replaced by a node that is started afterwards', async () => {
    await press(page, 'Replace node-1')
    await page.getByLabel('Name of the new node').fill('node-2')
    await shows(page, 'node-2 is already a member')
    await page.getByLabel('Name of the new node').fill('node-5')
    await page.getByRole('region', { name: 'Plan' }).getByRole('row', { name: 'node-5' }).waitFor()
    await cluster.kill(1)
    await page.getByLabel('Type node-1 to confirm').fill('node-1')
    await press(page, 'Confirm and start')
    await shows(page, '--name node-5 --join 127.0.0.1:')
    await cluster.addNode()
    await shows(page, 'node-1 has been replaced')
  })

  test('a serving node that leaves is not shown as a failure', async () => {
    await using leaver = await openTab(browser, `${cluster.urls[2]}/console#/members`)
    await press(leaver.page, 'Leave node-2')
    await press(leaver.page, 'Confirm and start')
    await shows(leaver.page, /node-2, which serves this page, (?:has left|was leaving) the cluster/)
    expect(leaver.incidents).toEqual([])
  })

  test('the death of the serving node is shown, with links to the other members', async () => {
    await cluster.kill(0)
    await shows(page, 'node-0, which serves this page, is unreachable')
    expect(await page.getByRole('alert').getByRole('link', { name: 'node-5' }).getAttribute('href')).toBe(
      `${cluster.node(5).url}/console`,
    )
  })
})
