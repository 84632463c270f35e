// Implements `--wait`: polls a node until a membership change is complete, and shows each member's progress.
// Interrupting the wait does not affect the change.

import { setTimeout as delay } from 'node:timers/promises'
import { expectJson } from '../command/answers.ts'
import { CommandError } from '../command/exit-status.ts'
import { numberAt, textAt, textsAt, jsonObject, type JsonObject, objectsAt } from '../command/json-object.ts'
import { type CommandIo, printStatus, warn } from './command-io.ts'
import { formatSize } from './display.ts'
import type { NodeClient } from './node-client.ts'
import { startProgress } from './progress.ts'

const POLL_MS = 500
const SILENT_MAX = 3

/** `isLeaving` means that the polled node is the one that leaves, so it exits when the change completes. */
export async function followChange(
  node: NodeClient,
  io: CommandIo,
  isLeaving: boolean,
  shownWarnings: readonly string[] = [],
): Promise<void> {
  const progress = await startProgress(io, false)
  const warned = new Set(shownWarnings)
  try {
    for (let silent = 0; ; await delay(POLL_MS)) {
      const answer = await node.ask('GET', '/v1/transfers').catch((error: unknown) => {
        if (!(error instanceof CommandError) || (++silent === SILENT_MAX && !isLeaving)) throw error
        return null
      })
      if (silent === SILENT_MAX) return printStatus(io, 'the member has exited')
      if (answer === null) continue
      silent = 0
      // A leaving node responds with 503 until it exits.
      if (answer.status === 503) continue
      const transfers = expectJson(answer, 'nodes', false)
      const { fraction, text, isOver } = stateOf(transfers)
      if (isOver) break
      for (const warning of new Set(textsAt(transfers, 'warnings')).difference(warned)) {
        // On a terminal, the cursor is at the end of the progress line.
        if (io.stderr.isTTY) io.stderr.write('\n')
        warn(io, warning)
        warned.add(warning)
      }
      progress.update(fraction, text)
    }
  } finally {
    progress.stop()
  }
  printStatus(io, 'done: all data has moved')
}

function stateOf(transfers: JsonObject): {
  readonly fraction: number | null
  readonly text: string
  readonly isOver: boolean
} {
  const change = transfers.get('change')
  const awaited = objectsAt(transfers, 'replacements').map((one) => textAt(one, 'with'))
  let [open, done, leaving] = [0, 0, 0]
  const bootstrapping: string[] = []
  const silent: string[] = []
  for (const one of objectsAt(transfers, 'nodes')) {
    const progress = one.get('progress')
    if (progress === null || progress === undefined) {
      silent.push(textAt(one, 'node') ?? '?')
      continue
    }
    const of = (name: string): number => numberAt(jsonObject(progress), name) ?? 0
    open += of('open')
    done += of('done')
    leaving += of('leaving')
    if (of('open') > 0)
      bootstrapping.push(
        `${textAt(one, 'node')} ${of('done')}/${of('done') + of('open')} partitions, ${formatSize(of('bytes'))}`,
      )
  }
  const isInProgress = change !== null && change !== undefined
  const text =
    bootstrapping.length > 0
      ? bootstrapping.join('; ')
      : isInProgress
        ? `waiting for ${textsAt(jsonObject(change), 'waitingFor').join(', ')}`
        : awaited.length > 0
          ? `waiting for ${awaited.join(', ')} to be started with --join`
          : silent.length > 0
            ? `waiting for ${silent.join(', ')} to answer: start what is down, or use "quorate cluster remove" if it is gone for good`
            : 'dropping the replicas that have moved'
  const fraction = open + done === 0 ? null : done / (open + done)
  return { fraction, text, isOver: !isInProgress && awaited.length + silent.length + open + leaving === 0 }
}
