// Leads through the guided walk, one click for each step.

import { asError } from '../state/hooks.ts'
import { Store, useStore } from '../state/store.ts'
import { Icon } from '../ui/icon.tsx'
import { Button, Card, Failure, Notice } from '../ui/parts.tsx'
import { prepare, STEPS, type Walk } from './walk.ts'

export const walking = new Store<{
  walk: Walk | null
  /** One for each finished step. */
  outcomes: readonly string[]
  isBusy: boolean
  error: Error | undefined
}>({ walk: null, outcomes: [], isBusy: false, error: undefined })

export function WalkCard() {
  const { walk, outcomes, isBusy, error } = useStore(walking)
  const step = walk && STEPS[outcomes.length]
  const start = async (): Promise<void> => walking.set({ walk: await prepare(), outcomes: [] })
  const next = async (): Promise<void> => {
    if (!step) return start()
    const { outcome, ...learnt } = await step.run(walk)
    walking.set({ walk: { ...walk, ...learnt }, outcomes: [...outcomes, outcome] })
  }
  const restart = step && (
    <Button class="quiet" disabled={isBusy} onClick={() => void run(start)}>
      Start again
    </Button>
  )
  return (
    <Card
      title="A cart during a partition"
      note={step ? `Step ${outcomes.length + 1} of ${STEPS.length}` : 'A guided walk of two minutes.'}
      actions={restart}
    >
      {!walk && (
        <p>
          Alice shops on two devices while the network splits. See how the cluster accepts her writes on both sides, and
          how hints and siblings bring the cart together again.
        </p>
      )}
      <ol class="walk" aria-live="polite">
        {STEPS.map((one, index) => (
          <li class={index < outcomes.length ? 'done' : ''} aria-current={one === step ? 'step' : undefined}>
            <span class="mark">{index < outcomes.length ? <Icon name="ok" /> : index + 1}</span>
            <div>
              <strong>{one.title}</strong>
              {walk && one === step && <p>{step.intro(walk)}</p>}
              {outcomes[index] && <p class={index === outcomes.length - 1 ? 'outcome' : 'note'}>{outcomes[index]}</p>}
            </div>
          </li>
        ))}
      </ol>
      <Failure error={error} />
      {walk && !step && <Notice tone="ok">The walk is complete. Now cut links and send requests of your own.</Notice>}
      {/* The button stays in place and enabled, so that it keeps the keyboard's focus from step to step. */}
      <Button class="primary" aria-disabled={isBusy} onClick={() => void run(next)}>
        {isBusy ? 'Waiting for the cluster…' : step ? step.button : walk ? 'Walk again' : 'Start the walk'}
      </Button>
    </Card>
  )
}

async function run(work: () => Promise<void>): Promise<void> {
  if (walking.state.isBusy) return
  walking.set({ isBusy: true, error: undefined })
  await work().catch((error: unknown) => walking.set({ error: asError(error) }))
  walking.set({ isBusy: false })
}
