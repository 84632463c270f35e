// Prints the findings (problems and pending changes) in a node's answer to `GET /v1/cluster` on stderr.

import { jsonObject, type JsonObject, numberAt, objectsAt, textAt, textsAt } from '../../command/json-object.ts'
import { type CommandIo, printStatus, styled } from '../terminal/command-io.ts'
import { formatAge } from '../terminal/display.ts'

export interface Notice {
  /** Null for a line without a label. */
  readonly severity: string | null
  readonly code: string | null
  /** For a finding that is also among the `warnings`, this is the same text. */
  readonly text: string
}

export function noticesOf(cluster: JsonObject): Notice[] {
  if (!cluster.has('findings')) return noticesOfOlder(cluster)
  return objectsAt(cluster, 'findings').map((finding) => ({
    severity: textAt(finding, 'severity'),
    code: textAt(finding, 'code'),
    text: [textAt(finding, 'message'), textAt(finding, 'advice')].filter(Boolean).join(' '),
  }))
}

export function printNotices(io: CommandIo, notices: readonly Notice[]): void {
  for (const { severity, code, text } of notices) {
    const line = `${severity === null ? '' : `${severity}: `}${text}${code === null ? '' : ` [${code}]`}`
    if (severity !== 'critical' && severity !== 'warning') printStatus(io, line)
    else {
      io.result.addWarning(text)
      printStatus(io, styled(io.stderr, severity === 'critical' ? 'red' : 'yellow', line))
    }
  }
}

/** Builds the notices from other fields, because a node of a release up to 0.8.0 reports no findings. */
function noticesOfOlder(cluster: JsonObject): Notice[] {
  const change = cluster.get('change') ?? null
  const pending = [
    ...objectsAt(cluster, 'removals').map(removalInWords),
    ...(change === null ? [] : [changing(jsonObject(change))]),
    ...objectsAt(cluster, 'replacements').map(replacementInWords),
  ]
  return [
    ...textsAt(cluster, 'warnings').map((text) => ({ severity: 'warning', code: null, text })),
    ...pending.map((text) => ({ severity: null, code: null, text })),
  ]
}

function replacementInWords(replacement: JsonObject): string {
  const member = textAt(replacement, 'member')
  return `${member} will be replaced once ${textAt(replacement, 'with')} joins: start it with --join, or withdraw the request with "quorate cluster cancel ${member}"`
}

function removalInWords(removal: JsonObject): string {
  const host = textAt(removal, 'host')
  const obstacle = textAt(removal, 'obstacle')
  if (obstacle !== null) return `${host} cannot be removed automatically. ${obstacle}`
  return textAt(removal, 'state') === 'removing'
    ? `${host} is being removed automatically`
    : `${host} will be removed automatically in ${formatAge(numberAt(removal, 'remainingMs'))}, unless it returns`
}

function changing(change: JsonObject): string {
  const clause = (name: string, verb: string): string[] => {
    const names = textsAt(change, name)
    return names.length > 0 ? [`${names.join(', ')} ${names.length > 1 ? verb : `${verb}s`}`] : []
  }
  const what = [...clause('joining', 'join'), ...clause('leaving', 'leave')].join('; ') || 'data is moving'
  return `${what}; waiting for ${textsAt(change, 'waitingFor').join(', ') || 'no member'}`
}
