// One call of the service for several operations, without the cost of a promise for each.

import type { Receiver } from '../../../core/receiver.ts'

/**
 * Calls `start` with a receiver whose positions are those of `items`. Each item ends once: in `onOutcome`, or in `onError`
 * if it is rejected, or if `start` or its `onOutcome` throws.
 */
export function callForItems<Item, Outcome>(
  items: readonly Item[],
  start: (receiver: Receiver<Outcome>) => void,
  onOutcome: (item: Item, outcome: Outcome) => void,
  onError: (item: Item, error: unknown) => void,
): void {
  const open: (Item | undefined)[] = items.slice()
  const reject = (error: unknown, at = 0): void => {
    const item = open[at]
    open[at] = undefined
    if (item !== undefined) onError(item, error)
  }
  const resolve = (outcome: Outcome, at = 0): void => {
    const item = open[at]
    try {
      if (item !== undefined) onOutcome(item, outcome)
      open[at] = undefined
    } catch (error) {
      reject(error, at)
    }
  }
  try {
    start({ resolve, reject })
  } catch (error) {
    for (const at of open.keys()) reject(error, at)
  }
}
