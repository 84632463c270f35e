// Reports the settings of this node that are probably mistakes, and that put data or members at risk.

import { type Finding, finding } from '../../../core/findings.ts'
import { REASON_CHARS_MAX } from '../../../support/protocol/vitals-messages.ts'
import type { NodeOptions } from '../options.ts'

export function settingFindings({ name, doubtfulSettings = [] }: NodeOptions): Finding[] {
  return doubtfulSettings.map(({ message, advice }) =>
    finding('doubtful-setting', bounded(`${name} has a doubtful setting. ${message}`), bounded(advice), [name]),
  )
}

/** Cuts a text to the limit of a peer message, so that a long path in it does not make the reply invalid. */
function bounded(text: string): string {
  return text.length > REASON_CHARS_MAX ? `${text.slice(0, REASON_CHARS_MAX - 1).toWellFormed()}…` : text
}
