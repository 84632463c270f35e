// Reports the settings of this node that are probably mistakes, and that put data or members at risk.

import { type Finding, finding } from '../../../core/findings.ts'
import { nodeNameOf } from '../../../core/ring/hosts.ts'
import { REASON_CHARS_MAX } from '../../../support/protocol/vitals-messages.ts'
import type { NodeOptions } from '../options.ts'

const FOUNDER_WITH_PEERS = {
  message: 'It has peers, but --expect 1 lets it form a second, empty cluster if it loses its data.',
  advice: 'Restart it without --expect (QUORATE_EXPECT), and name other members in --join.',
}

/** `members` are those of this node's member table. */
export function settingFindings(options: NodeOptions, members: readonly string[]): Finding[] {
  const { name, isFounder, doubtfulSettings = [] } = options
  // The processes of one node lose their disk together.
  const hasPeers = members.some((member) => nodeNameOf(member) !== nodeNameOf(name))
  const doubts = isFounder && hasPeers ? [...doubtfulSettings, FOUNDER_WITH_PEERS] : doubtfulSettings
  return doubts.map(({ message, advice }) =>
    finding('doubtful-setting', bounded(`${name} has a doubtful setting. ${message}`), bounded(advice), [name]),
  )
}

/** Cuts a text to the limit of a peer message, so that a long path in it does not make the reply invalid. */
function bounded(text: string): string {
  return text.length > REASON_CHARS_MAX ? `${text.slice(0, REASON_CHARS_MAX - 1).toWellFormed()}…` : text
}
