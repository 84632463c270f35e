// The members that did not answer a round of one request in time. Every request has such a set and nearly all stay
// empty, so the `Set` is created for the first member.

export class OverdueMembers {
  #members: Set<string> | null = null

  has(member: string): boolean {
    return this.#members?.has(member) ?? false
  }

  add(member: string): void {
    this.#members ??= new Set()
    this.#members.add(member)
  }

  delete(member: string): void {
    this.#members?.delete(member)
  }
}
