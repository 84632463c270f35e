// The progress of a membership change or a rebuild: its step, and each member's partitions.

import type { Pace } from '../../../support/schemas/status.ts'
import type { Polled } from '../state/feed.ts'
import { counted, formatBytes, formatSpan, listed } from '../ui/format.ts'
import { Bar, Empty, Status } from '../ui/parts.tsx'

const STEPS = ['Stream', 'Cut over', 'Clean up']

export function isMoving({ cluster, reports }: Polled): boolean {
  return cluster.change !== null || reports.some(({ progress }) => progress && progress.open + progress.leaving > 0)
}

export function Transfers({ polled }: { polled: Polled }) {
  if (!isMoving(polled)) return <Empty title="No data is moving" />
  const { change } = polled.cluster
  const isReceiving = polled.reports.some(({ progress }) => progress?.open)
  const current = change ? (change.step === 'gathering' ? 0 : 1) : isReceiving ? 0 : 2
  return (
    <>
      <ol class="row steps">
        {STEPS.map((step, index) => (
          <li aria-current={index === current ? 'step' : undefined}>
            <Status tone={index < current ? 'ok' : index === current ? 'info' : 'idle'}>{step}</Status>
          </li>
        ))}
      </ol>
      {change && change.waitingFor.length > 0 && (
        <p class="note">This step is waiting for {listed(change.waitingFor)}.</p>
      )}
      <ul class="progress">
        {polled.reports.map(({ name, progress }) => {
          if (!progress) return null
          const { open, done, keys, bytes, leaving, pace } = progress
          if (open === 0 && (done === 0 || !change))
            return (
              leaving > 0 && (
                <li key={name}>
                  <strong>{name}</strong>
                  <span class="note">{`dropping ${counted(leaving, 'replica')}`}</span>
                </li>
              )
            )
          return (
            <li key={name}>
              <strong>{name}</strong>
              <span class="note">{`${done} of ${counted(done + open, 'replica')}`}</span>
              <Bar share={done / (done + open)} label={`Partition replicas received by ${name}`} />
              <small>{`${counted(keys, 'key')} and ${formatBytes(bytes)} received${paceInWords(pace)}`}</small>
            </li>
          )
        })}
      </ul>
    </>
  )
}

function paceInWords(pace: Pace | undefined): string {
  if (!pace || pace.bytesPerSecond === 0) return ''
  const rate = `, at ${formatBytes(pace.bytesPerSecond)}/s`
  return pace.secondsLeft === null ? rate : `${rate}, about ${formatSpan(1000 * pace.secondsLeft)} left`
}
