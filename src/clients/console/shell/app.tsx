// The frame around every screen: navigation, the cluster's health in one word, the theme and the token.

import { useEffect, useErrorBoundary, useMemo, useRef, useState } from 'preact/hooks'
import { setToken } from '../api/http.ts'
import { isAdmin, mayReadAny } from '../api/scopes.ts'
import type { Identity } from '../api/types.ts'
import { DataScreen } from '../data/screen.tsx'
import { MemberPage } from '../members/member-page.tsx'
import { MembersScreen } from '../members/screen.tsx'
import { findingsOf } from '../overview/health.ts'
import { OverviewScreen } from '../overview/screen.tsx'
import { PlaygroundScreen } from '../playground/screen.tsx'
import { type Polled, useFeed } from '../state/feed.ts'
import { asError, type Loaded } from '../state/hooks.ts'
import { hrefOf, type Route, useRoute } from '../state/route.ts'
import { useStore } from '../state/store.ts'
import { dropEdit, unsaved } from '../state/unsaved.ts'
import { Logo, type Tone } from '../ui/icon.tsx'
import { Button, Empty, Failure, IconButton, Loading, Status } from '../ui/parts.tsx'
import { Disconnected } from './disconnected.tsx'
import { isDark, storedTheme, switchTheme } from './theme.ts'

const HEALTH: Readonly<Record<Tone, string>> = {
  ok: 'Healthy',
  info: 'In progress',
  warn: 'Degraded',
  bad: 'Critical',
  idle: 'Connecting',
}

export function App({ identity }: { identity: Identity }) {
  const route = useRoute()
  const feed = useFeed(identity)
  const main = useRef<HTMLElement>(null)
  const polled = feed.value
  const titles = new Map([
    ['overview', 'Overview'],
    ...(mayReadAny(identity) ? [['data', 'Data'] as const] : []),
    ['members', 'Members'],
    ...(polled?.dev && isAdmin(identity) ? [['playground', 'Playground'] as const] : []),
  ])
  const clusterTone = polled ? findingsOf(polled)[0].tone : 'idle'
  const tone = feed.error ? 'bad' : clusterTone
  const health = feed.error ? 'No data' : HEALTH[tone]
  const title = `${route.member ?? titles.get(route.screen) ?? 'Console'} · ${health} · Quorate`
  useEffect(() => void (document.title = title), [title])
  // The link to a member may be far down a page.
  useEffect(() => {
    if (route.member) scrollTo(0, 0)
  }, [route.member])
  return (
    <>
      <Button class="skip" onClick={() => main.current?.focus()}>
        Skip to content
      </Button>
      <header class="top">
        <a class="brand" href="#/overview">
          <Logo /> Quorate
        </a>
        <nav aria-label="Screens">
          {[...titles].map(([screen, name]) => (
            <a href={hrefOf({ screen })} aria-current={screen === route.screen ? 'page' : undefined}>
              {name}
            </a>
          ))}
          <a href="docs">API</a>
        </nav>
        <div class="row tools">
          {polled && <span class="note served">{`${polled.cluster.name} · through ${polled.node}`}</span>}
          <a class={`pill ${tone}`} href="#/overview">
            <Status tone={tone}>{health}</Status>
          </a>
          {identity.authentication && <SignOut identity={identity} />}
          <ThemeButton />
        </div>
      </header>
      <main ref={main} tabIndex={-1} class="stack">
        {feed.error && <Disconnected error={feed.error} polled={polled} />}
        <Screen key={route.screen} route={route} feed={feed} identity={identity} isOffered={titles.has(route.screen)} />
      </main>
    </>
  )
}

function Screen(props: { route: Route; feed: Loaded<Polled>; identity: Identity; isOffered: boolean }) {
  const { route, feed, identity, isOffered } = props
  const { hasEdit } = useStore(unsaved)
  const [crash, recover] = useErrorBoundary() as [unknown, () => void]
  // The data screen does not depend on the feed, so polls do not render it again.
  const data = useMemo(() => <DataScreen route={route} identity={identity} />, [hrefOf(route), identity])
  if (crash !== undefined) return <Failure error={asError(crash)} retry={recover} />
  // An edit outlives the scope that it began with.
  if (route.screen === 'data' && (isOffered || hasEdit)) return data
  const polled = feed.value
  if (!polled) return feed.error ? null : <Loading what="the cluster" />
  if (!isOffered) return <NotOffered screen={route.screen} />
  const isStale = feed.error !== undefined
  return (
    <div class={isStale ? 'stack stale' : 'stack'}>
      {route.screen === 'overview' && <OverviewScreen polled={polled} identity={identity} isStale={isStale} />}
      {route.screen === 'members' &&
        (route.member === undefined ? (
          <MembersScreen polled={polled} identity={identity} />
        ) : (
          <MemberPage key={route.member} polled={polled} identity={identity} name={route.member} />
        ))}
      {route.screen === 'playground' && <PlaygroundScreen polled={polled} />}
    </div>
  )
}

function NotOffered({ screen }: { screen: string }) {
  if (screen === 'data')
    return <Empty title="This token may not read any bucket">It needs a read or write scope.</Empty>
  if (screen !== 'playground') return <Empty title="There is no such screen" />
  return (
    <Empty title="The playground is not available">
      It needs a cluster started with <code>quorate dev</code> and, if tokens are on, the <code>admin</code> scope.
    </Empty>
  )
}

function SignOut({ identity: { name, scopes } }: { identity: Identity }) {
  const signOut = (): void => {
    setToken(null)
    // The user has agreed already, so the browser need not ask again.
    unsaved.set({ hasEdit: false })
    // A reload also drops everything that was read with the token.
    location.reload()
  }
  return (
    <Button class="quiet who" title={`Scopes: ${scopes.join(', ')}`} onClick={() => dropEdit(signOut)}>
      Sign out <span>{name}</span>
    </Button>
  )
}

function ThemeButton() {
  const [theme, setTheme] = useState(storedTheme)
  const [, setSystemDark] = useState(false)
  useEffect(() => {
    const system = matchMedia('(prefers-color-scheme: dark)')
    const update = (): void => setSystemDark(system.matches)
    update()
    system.addEventListener('change', update)
    return () => system.removeEventListener('change', update)
  }, [])
  const other = isDark(theme) ? 'light' : 'dark'
  const label = `Switch to the ${other} theme`
  return <IconButton icon={other} label={label} title={label} onClick={() => setTheme(switchTheme(theme))} />
}
