// Clusters that change: rosters by chance, and what is to be known of a placement.

import fc from 'fast-check'
import type { Roster } from '../../../src/core/ring/placement.ts'
import type { Homes } from '../../../src/core/ring/rebalance.ts'
import type { Holder } from '../../../src/core/ring/shares.ts'

export const named = (count: number): Roster => ({
  holders: Array.from({ length: count }, (_, i) => ({ name: `node-${i}`, weight: 1, zone: '' })),
})

/** Of each partition, by name. */
export function namesOf(homes: Homes, { holders }: Roster): ReadonlySet<string>[] {
  return homes.map((members) => new Set(Array.from(members, (member) => (holders[member] as Holder).name)))
}

export function loadOf(name: string, homes: readonly ReadonlySet<string>[]): number {
  return homes.reduce((count, names) => count + Number(names.has(name)), 0)
}

type Change =
  | { readonly type: 'join' | 'replace' | 'weight' | 'zone'; readonly at: number; readonly to: Omit<Holder, 'name'> }
  | { readonly type: 'leave'; readonly at: number }

/** After the founding some batches of changes, each of one to three. `sizeMax`: of the founders. */
export function histories(sizeMax: number): fc.Arbitrary<Roster[]> {
  const traits = fc.record({ weight: fc.integer({ min: 1, max: 4 }), zone: fc.constantFrom('a', 'b', 'c', 'd') })
  const change: fc.Arbitrary<Change> = fc.oneof(
    fc.record({ type: fc.constantFrom('join', 'replace', 'weight', 'zone'), at: fc.nat(), to: traits }),
    fc.record({ type: fc.constant('leave'), at: fc.nat() }),
  )
  return fc
    .record({
      founders: fc.array(traits, { minLength: 3, maxLength: sizeMax, size: 'max' }),
      zones: fc.integer({ min: 1, max: 4 }),
      batches: fc.array(fc.array(change, { minLength: 1, maxLength: 3 }), { maxLength: 5 }),
    })
    .map(({ founders, zones, batches }) => {
      let count = 0
      const holder = ({ weight, zone }: Omit<Holder, 'name'>): Holder => {
        return { name: `node-${count++}`, weight, zone: 'abcd'.indexOf(zone) < zones ? zone : 'a' }
      }
      const history: Roster[] = [{ holders: founders.map(holder) }]
      for (const batch of batches) {
        const holders = [...(history.at(-1) as Roster).holders]
        const successors = new Map<string, string>()
        for (const one of batch) {
          const at = one.at % holders.length
          const old = holders[at] as Holder
          if (one.type === 'join') holders.push(holder(one.to))
          else if (one.type === 'leave') holders.splice(at, holders.length > 1 ? 1 : 0)
          else if (one.type === 'replace') {
            holders[at] = { ...old, name: holder(one.to).name }
            // Who came with this very batch leaves nothing behind.
            const place = successors.get(old.name) ?? old.name
            successors.delete(old.name)
            if ((history.at(-1) as Roster).holders.some(({ name }) => name === place))
              successors.set(holders[at].name, place)
          } else holders[at] = { ...old, [one.type]: holder(one.to)[one.type] }
        }
        history.push({ holders, successors })
      }
      return history
    })
}
