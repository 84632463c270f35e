// Finds the leaves in which two Merkle trees differ, with one round trip per level. The steps are pure, and the caller
// sends the messages. Input from the peer is validated. If neither tree changes meanwhile, the result is exactly the
// leaves whose digests differ.

import { MalformedBytes } from '../bytes.ts'
import { hexOf } from '../hash64.ts'
import { DEPTH, FAN_OUT, isNode, type MerkleTree } from './merkle-tree.ts'

/** Either the nodes whose `childDigests` to request from the peer next, or the result. */
export type DiffStep =
  | { readonly type: 'ask'; readonly level: number; readonly nodes: readonly number[] }
  | { readonly type: 'done'; readonly leaves: readonly number[] }

/** The first step, given the peer's root digest. */
export function beginDiff(mine: MerkleTree, theirRoot: string): DiffStep {
  if (mine.rootHex === theirRoot) return { type: 'done', leaves: [] }
  return { type: 'ask', level: 0, nodes: [0] }
}

/**
 * Answers a request with the digests of all children of `nodes`, in order. Throws `MalformedBytes` for nodes that do
 * not exist.
 */
export function childDigests(tree: MerkleTree, level: number, nodes: readonly number[]): readonly string[] {
  if (level >= DEPTH || nodes.length > FAN_OUT ** level) throw new MalformedBytes('no such tree nodes')
  const digests: string[] = []
  for (const node of nodes) {
    if (!isNode(level, node)) throw new MalformedBytes('no such tree node')
    for (let child = 0; child < FAN_OUT; child++) digests.push(hexOf(tree.digest(level + 1, node * FAN_OUT + child)))
  }
  return digests
}

/**
 * The next step, given the peer's reply to `asked`. Throws `MalformedBytes` if the reply does not match the request.
 */
export function continueDiff(
  mine: MerkleTree,
  asked: Extract<DiffStep, { type: 'ask' }>,
  theirs: readonly string[],
): DiffStep {
  const own = childDigests(mine, asked.level, asked.nodes)
  if (theirs.length !== own.length) throw new MalformedBytes('tree digests do not match the request')
  const differing: number[] = []
  for (const [i, node] of asked.nodes.entries()) {
    for (let child = 0; child < FAN_OUT; child++) {
      const at = i * FAN_OUT + child
      if (own[at] !== theirs[at]) differing.push(node * FAN_OUT + child)
    }
  }
  if (differing.length === 0 || asked.level + 1 === DEPTH) return { type: 'done', leaves: differing }
  return { type: 'ask', level: asked.level + 1, nodes: differing }
}
