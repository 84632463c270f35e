// Warns of the faults that a user has injected in dev mode, because a forgotten experiment looks like a broken cluster.
// The texts do not name the node that reports them, so the same finding from several members is shown once.

import { type Finding, finding } from '../../../core/findings.ts'
import { named } from '../../../core/name-list.ts'
import type { DevLinks, DevRepair } from '../api.ts'

export class Experiments {
  /** The faults of all links in the cluster, as this node was last told. */
  links: DevLinks = { cut: [], delayMs: 0, dropRate: 0 }
  readonly #switches: { readonly current: DevRepair }

  constructor(switches: { readonly current: DevRepair }) {
    this.#switches = switches
  }

  get findings(): Finding[] {
    return [...repairFindings(this.#switches.current), ...linkFindings(this.links)]
  }
}

function* repairFindings({ handoff, antiEntropy }: DevRepair): Generator<Finding> {
  const paused = [...(handoff ? [] : ['hinted handoff']), ...(antiEntropy ? [] : ['anti-entropy'])]
  if (paused.length > 0)
    yield finding(
      'experiment',
      `An experiment has paused ${named(paused)}.`,
      'To resume the repairs, send PUT /v1/dev/repair with the body {}.',
    )
}

function* linkFindings({ cut, delayMs, dropRate }: DevLinks): Generator<Finding> {
  const pairs = [...new Set(cut.map((pair) => pair.toSorted().join(' ↔ ')))]
  const faults = [
    ...(pairs.length > 0 ? [`has cut the ${pairs.length === 1 ? 'link' : 'links'} ${named(pairs)}`] : []),
    ...(delayMs > 0 ? [`delays all links by ${delayMs} ms`] : []),
    ...(dropRate > 0 ? [`drops ${Number((100 * dropRate).toPrecision(3))}% of the messages between nodes`] : []),
  ]
  if (faults.length > 0)
    yield finding(
      'experiment',
      `An experiment ${faults.join(', and ')}.`,
      'To heal the links, send PUT /v1/dev/links with the body {}.',
    )
}
