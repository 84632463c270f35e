// The console on a host of two processes, whose members alternate in answering the page's requests.

import { expect, test } from 'vitest'
import { launch } from '../../../scripts/harness/chromium.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import type { ClusterStatus, Overview } from '../../../src/support/schemas/status.ts'
import { scratchDirectory, StartedNode } from '../../tools/cli/started-node.ts'
import { HAS_CHROMIUM, inChromium, openTab, shows } from './browser.ts'

const OPTIONS = { skip: !HAS_CHROMIUM }

interface Answer {
  readonly status: number
  readonly body: string
}

async function answerOf(url: string): Promise<Answer> {
  const response = await fetch(url)
  return { status: response.status, body: await response.text() }
}

test(inChromium('a host is shown with its members and warning, whichever member answers'), OPTIONS, async () => {
  const node = new StartedNode({ partitions: 16, processes: 2, data: scratchDirectory() })
  const url = await node.ready()
  await using browser = await launch()
  await using tab = await openTab(browser, `${url}/console`)
  const { page } = tab
  const region = (name: string) => page.getByRole('region', { name })
  await page.getByRole('heading', { name: /16 of 16 partitions have several replicas on one host/ }).waitFor()
  await region('Health').getByText('Add hosts until there are 3').waitFor()
  await shows(page, '2 of 2 reachable, on 1 host')

  // The kernel chooses a member for each connection, which a browser keeps. Here every request goes to the other one.
  const { members } = (await (await fetch(`${url}/v1/cluster`)).json()) as ClusterStatus
  const calls = new Map<string, number>()
  let failures = 0
  /** While this is set, each member repeats its answers, so that the page can differ only by who has answered. */
  let recorded: Map<string, Answer> | null = null
  await page.route('**/v1/*', async (route) => {
    const { pathname } = new URL(route.request().url())
    const count = calls.get(pathname) ?? 0
    calls.set(pathname, count + 1)
    if (pathname === '/v1/overview' && failures-- > 0) return route.abort()
    const target = members[count % 2]!.clientUrl + pathname
    return route.fulfill({ ...(recorded?.get(target) ?? (await answerOf(target))), contentType: 'application/json' })
  })
  const polls = (): number => calls.get('/v1/overview') ?? 0
  /** The distinct texts that the page shows during the next three polls. */
  const seen = async (read: () => Promise<unknown>): Promise<string[]> => {
    const texts = new Set<string>()
    const last = polls() + 3
    await until('three polls', async () => texts.add(JSON.stringify(await read())) && polls() > last)
    return [...texts]
  }
  const body = JSON.stringify({ w: 1 })
  await fetch(`${url}/v1/buckets/carts`, { method: 'PUT', body, headers: { 'content-type': 'application/json' } })
  await region('Storage').getByRole('heading', { name: 'n.p2' }).waitFor()
  await region('Storage').getByRole('heading', { name: 'n', exact: true }).waitFor()
  await region('Recent events').getByText('n.p2 started').waitFor()
  await region('Recent events').getByText('n started').waitFor()
  await region('Recent events').getByText('"carts" was configured').waitFor()
  await region('Recent events').getByText('several replicas on one host').waitFor()

  // A busy machine makes members report late, which the page would rightly show.
  const answers = new Map<string, Answer>()
  for (const target of members.map(({ clientUrl }) => `${clientUrl}/v1/overview`))
    await until(`${target} has all reports`, async () => {
      const answer = await answerOf(target)
      answers.set(target, answer)
      const { reports, cluster } = JSON.parse(answer.body) as Overview
      return reports.every(({ vitals }) => vitals) && cluster.members.every(({ slow }) => !slow)
    })
  recorded = answers
  // The page overlooks a failed poll only for a few seconds of its own clock.
  await page.clock.setFixedTime(Date.now())
  await seen(async () => null)

  const frame = () => page.getByRole('banner').innerText()
  const overview = await seen(() =>
    Promise.all([frame(), region('Health').innerText(), region('Recent events').innerText()]),
  )
  expect(overview).toHaveLength(1)
  expect(overview[0]?.match(/was configured/g)).toHaveLength(1)
  expect(await frame()).toMatch(/through n$/m)

  await page.getByRole('navigation').getByRole('link', { name: 'Members' }).click()
  const host = page.getByRole('rowgroup').filter({ hasText: 'Host n' })
  await host.getByRole('button', { name: 'Remove n.p2' }).waitFor()
  expect(await host.getByRole('link').allInnerTexts()).toEqual(['n', 'n.p2'])
  failures = 1
  const screen = await seen(() =>
    Promise.all([
      page.getByRole('button', { name: 'Remove', disabled: true }).count(),
      page.getByRole('alert').count(),
    ]),
  )
  expect(screen).toEqual(['[2,0]'])

  await host.getByRole('link', { name: 'n.p2' }).click()
  await region('Details').getByRole('link', { name: 'n', exact: true }).waitFor()
  await region('Storage').getByText('Values on disk', { exact: true }).waitFor()
  failures = Infinity
  await page.clock.setFixedTime(Date.now() + 60_000)
  await shows(page, 'n, which serves this page, is unreachable')
  await page.unrouteAll({ behavior: 'wait' })
  expect(tab.incidents).toEqual([])
  await node.terminate()
})
