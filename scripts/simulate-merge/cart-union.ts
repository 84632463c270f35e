// The Dynamo paper's shopping cart: a list of items, merged by union. It converges and loses no additions, but a
// removed item reappears if a concurrent write still contains it.

export default function merge(siblings: readonly (readonly string[])[]): string[] {
  return [...new Set(siblings.flat())].sort()
}
