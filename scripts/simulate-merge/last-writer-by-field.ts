// A cart that maps each article to its quantity and the time of its last change, merged by last-writer-wins per field.
// It converges, but if two clients change the same article concurrently, one acknowledged edit is lost.

interface Line {
  readonly quantity: number
  readonly at: number
  /** The ids of the edits that this line reflects, for `lost`. */
  readonly by: readonly string[]
}

type Cart = Readonly<Record<string, Line>>

interface Edit {
  readonly id: string
  readonly number: number
}

export default function merge(siblings: readonly Cart[]): Cart {
  const cart: Record<string, Line> = {}
  for (const sibling of siblings)
    for (const [article, line] of Object.entries(sibling)) {
      const known = cart[article]
      if (!known || isLater(line, known)) cart[article] = line
    }
  return cart
}

/** Breaks ties by content, so that the order of siblings does not matter. */
function isLater(a: Line, b: Line): boolean {
  return a.at === b.at ? JSON.stringify(a) > JSON.stringify(b) : a.at > b.at
}

export const initial: Cart = {}

export function change(cart: Cart, edit: Edit, random: () => number): Cart {
  const article = ['apples', 'bread', 'cheese'][Math.floor(random() * 3)] ?? 'apples'
  const { quantity = 0, by = [] } = cart[article] ?? {}
  return { ...cart, [article]: { quantity: quantity + 1, at: edit.number, by: [...by, edit.id] } }
}

export function lost(edits: readonly Edit[], cart: Cart): string[] {
  const shown = new Set(Object.values(cart).flatMap(({ by }) => by))
  return edits.map(({ id }) => id).filter((id) => !shown.has(id))
}
