// The members of a node that runs several processes are named `db1`, `db1.p2`, `db1.p3` and so on. Their names thus
// tell every node that they share a host.

/** The name of a node's process with this number, counted from 1. */
export function processName(node: string, number: number): string {
  return number === 1 ? node : `${node}.p${number}`
}

/** The name of the node that a member is a process of. */
export function nodeNameOf(member: string): string {
  return member.replace(/\.p(?:[2-9]|[1-5]\d|6[0-4])$/, '')
}
