// The Playground screen, for a cluster in dev mode: break the network, make requests, and watch the cluster recover.

import { useEffect, useState } from 'preact/hooks'
import { sortedMembers } from '../overview/member-state.tsx'
import type { Polled } from '../state/feed.ts'
import { asError, useDebounced, useLoad } from '../state/hooks.ts'
import { useStore } from '../state/store.ts'
import { forPlayground } from '../ui/advice.ts'
import { counted, sentence, sum } from '../ui/format.ts'
import { Button, Card, Empty, Failure, Loading } from '../ui/parts.tsx'
import { ExchangeView } from '../ui/receipt.tsx'
import { Visible } from '../ui/text.tsx'
import { between, cutsIn, isCut, lab, type Pair, readLinks, readPlacement, type Result, setCuts } from './lab.ts'
import { Network } from './network.tsx'
import { RepairCard } from './repair-card.tsx'
import { RequestCard } from './request-card.tsx'
import { TreeCard } from './tree-card.tsx'
import { WalkCard, walking } from './walk-card.tsx'
import { STEPS } from './walk.ts'

const POLL_MS = 1500
const VALUE_CHARS_MAX = 200

export function PlaygroundScreen({ polled }: { polled: Polled }) {
  const { key, log, wanted } = useStore(lab)
  const { walk, outcomes } = useStore(walking)
  const names = sortedMembers(polled).map(({ name }) => name)
  const [choice, setChoice] = useState(polled.node)
  const [error, setError] = useState<Error>()
  const chosen = names.includes(choice) ? choice : polled.node
  const poll = useLoad(async (signal) => ({ askedAtMs: Date.now(), ...(await readLinks(signal)) }), [], POLL_MS)
  // A request or a step changes the hints, which should show at once.
  const progress = `${log[0]?.exchange.id} ${outcomes.length}`
  useEffect(poll.reload, [progress])
  const placedKey = useDebounced(key)
  const primaries =
    useLoad((signal) => readPlacement(placedKey, signal), [placedKey, names.join()]).value?.preferenceList ?? []
  const links = poll.value
  const reported = links ? cutsIn(links) : []
  const cut = (wanted && wanted.confirmedAtMs >= (links?.askedAtMs ?? 0) ? wanted.cut : reported).filter((pair) =>
    pair.every((name) => names.includes(name)),
  )
  const { delayMs = 0, dropRate = 0 } = links?.members[0] ?? {}
  const change = (next: readonly Pair[], faults = { delayMs, dropRate }): void => {
    setError(undefined)
    setCuts(next, faults).catch((failure: unknown) => setError(asError(failure)))
  }
  const toggle = ([a, b]: Pair): void =>
    change(isCut(cut, a, b) ? cut.filter((pair) => !isCut([pair], a, b)) : [...cut, [a, b]])
  const isolate = (): void =>
    change([
      ...cut.filter((pair) => !pair.includes(chosen)),
      ...between(
        [chosen],
        names.filter((name) => name !== chosen),
      ),
    ])
  // The walk's two sides sit next to each other, so that the partition looks like one.
  const sides = walk ? [...walk.phone, ...walk.laptop] : []
  const order = sides.length === names.length && sides.every((name) => names.includes(name)) ? sides : names
  const isWalking = walk !== null && outcomes.length < STEPS.length
  const devices = new Map(
    isWalking
      ? [
          [walk.phone[0], 'phone'],
          [walk.laptop[0], 'laptop'],
        ]
      : [],
  )
  const hints = sum(links?.members.flatMap((member) => member.hints.map((one) => one.hints)) ?? [])
  const faults =
    delayMs > 0 || dropRate > 0 ? ` Links add ${delayMs} ms and drop ${100 * dropRate}% of the messages.` : ''
  const actions = (
    <>
      <Button disabled={names.length < 2} onClick={isolate}>
        Isolate {chosen}
      </Button>
      <Button onClick={() => change([], { delayMs: 0, dropRate: 0 })}>Heal all</Button>
    </>
  )
  return (
    <div class="playground">
      <h1 class="unseen">Playground</h1>
      <Card title="Network" note="Click a link to cut or heal it, or a member to choose it." actions={actions}>
        <Failure error={error ?? poll.error} />
        {links ? (
          <Network
            names={order}
            links={links}
            cut={cut}
            primaries={primaries}
            devices={devices}
            chosen={chosen}
            onChoose={setChoice}
            onToggle={toggle}
          />
        ) : (
          !poll.error && <Loading what="the links" />
        )}
        <p class="note" role="status">
          {`${counted(cut.length, 'link')} cut, ${counted(hints, 'hint')} waiting.${faults}`} The roles are for the key{' '}
          <Visible text={placedKey} />.
        </p>
      </Card>
      <WalkCard />
      <div class="controls">
        <RequestCard names={names} chosen={chosen} onChoose={setChoice} />
        <RepairCard polled={polled} hints={hints} />
      </div>
      <div class="results">
        <Card title="Responses" note="Newest first.">
          {log.length === 0 && <Empty title="No requests yet">Start the walk, or send one.</Empty>}
          <ul class="exchanges">
            {log.map((result, index) => (
              <ExchangeView
                key={result.exchange.id}
                exchange={result.exchange}
                primaries={result.request.key === placedKey ? primaries : undefined}
                isOpen={index === 0}
                title={<Visible text={result.request.key} />}
              >
                <Values result={result} />
              </ExchangeView>
            ))}
          </ul>
        </Card>
        <TreeCard key={placedKey} keyName={placedKey} primaries={primaries} />
      </div>
    </div>
  )
}

function Values({ result: { request, values, dots, error } }: { result: Result }) {
  if (error) return <p class="note">{sentence(forPlayground(error.message))}</p>
  const shown = request.text === undefined ? values : [request.text]
  if (shown.length === 0) return null
  return (
    <p class="row chips">
      <span class="note">
        {request.method === 'PUT' ? 'Wrote' : shown.length > 1 ? `${shown.length} siblings` : 'Read'}
      </span>
      {shown.map((value, at) => (
        <code>
          <Visible text={value.length > VALUE_CHARS_MAX ? `${value.slice(0, VALUE_CHARS_MAX)}…` : value} />
          {dots[at] && (
            <span class="note" title="Its version">
              {' '}
              {dots[at]}
            </span>
          )}
        </code>
      ))}
    </p>
  )
}
